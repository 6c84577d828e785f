package writer

import (
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// noteConnected takes the answer about one part. It fails if --wait connected has left out a host that has answered about an earlier
// part: that host may have half of the change.
func (a *awaiting) noteConnected(r *apiv1.WaitResponse) error {
	if !a.wait.GetConnected() {
		return nil
	}
	var lost []string
	for _, name := range r.GetUnreached() {
		if slices.Contains(a.answered, name) {
			lost = append(lost, name)
		} else if !slices.Contains(a.unreached, name) {
			a.unreached = append(a.unreached, name)
		}
	}
	if len(lost) > 0 {
		return api.Errorf(api.CodeReplicas, "stored here, but %snot confirmed by %s, which became unreachable during the wait", a.what, cli.Some(lost)).
			WithHint("the others get it as soon as they are connected; `syncagent hosts PATH` shows the progress")
	}
	for i, h := range r.GetHosts() {
		if i > 0 && !slices.Contains(a.answered, h.GetName()) { // the first is this host
			a.answered = append(a.answered, h.GetName())
		}
	}
	return nil
}

// warnUnreached says that --wait connected has succeeded on this host alone, if there are other readers.
func (w *Writer) warnUnreached(readers []string) {
	if len(readers) > 0 {
		w.env.Warn("no other host was reached, so only this one has confirmed the result; not connected: %s", cli.Some(readers))
	}
}
