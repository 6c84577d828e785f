package batch

import apiv1 "syncagent/agent/api/v1"

// refusesMark reports whether the answer about a path comes from an agent of 0.10.0, which refuses a put with the mark of a recognised
// key. Through such an agent the key gets the plain mode.
func refusesMark(answer *apiv1.PathMode) bool { return answer.Recognised == nil }
