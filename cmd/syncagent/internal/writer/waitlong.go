package writer

import (
	"context"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// askWait asks the agent to wait. With a timeout of 0 the agent chooses one. An agent waits for maxWait at most, so a longer wait takes
// several calls. A call that ends early has the final answer.
func (w *Writer) askWait(ctx context.Context, question *apiv1.WaitRequest, timeout time.Duration) (*apiv1.WaitResponse, error) {
	var before *apiv1.WaitResponse
	for {
		began := time.Now()
		r, err := w.askOnce(ctx, question, min(timeout, maxWait))
		keepLost(r, before)
		took := time.Since(began)
		timedOut := took > maxWait-cli.WaitSlack && ctx.Err() == nil // the agent's clock may run a little faster
		if r.GetDone() || !timedOut || timeout <= max(took, maxWait) {
			return r, err
		}
		timeout -= took
		if r != nil {
			before = r
		}
	}
}

// keepLost adds to an answer the hosts that were still working in the one before, and that --wait connected has now left out. A single
// call would fail for them, too.
func keepLost(r, before *apiv1.WaitResponse) {
	for _, h := range before.GetHosts() {
		finished := slices.Contains(before.GetStored(), h.GetName()) || h.GetUnmirrored()
		if finished || !slices.Contains(r.GetUnreached(), h.GetName()) {
			continue
		}
		r.Done = false
		r.Hosts, r.Lacking = append(r.Hosts, h), append(r.Lacking, h.GetName())
		r.Unreached = slices.DeleteFunc(r.Unreached, func(name string) bool { return name == h.GetName() })
	}
}
