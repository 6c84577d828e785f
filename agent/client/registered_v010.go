package client

import "syncagent/agent/api"

// lacksRegistered reports whether an error is that of an agent of 0.10.0, which refuses the field registered_among.
func lacksRegistered(err error) bool { return api.CodeOf(err) == api.CodeBadRequest }
