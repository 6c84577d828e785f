package writer

import (
	"context"
	"slices"

	apiv1 "syncagent/agent/api/v1"
)

// Refusals takes the place of Await in a command that writes nothing. It returns the hosts that have refused a version that it
// expects, each once. It does not wait for hosts that are off, or still working.
func (w *Writer) Refusals(ctx context.Context) (hosts []*apiv1.HostProgress, err error) {
	defer w.unchanged.lines.Close()
	a := awaiting{Writer: w}
	err = a.eachInDoubt(func(question *apiv1.WaitRequest) (*apiv1.WaitResponse, error) {
		r, err := a.askWait(ctx, question, lookTime)
		for _, h := range r.GetHosts() {
			listed := slices.ContainsFunc(hosts, func(other *apiv1.HostProgress) bool { return other.GetPeerId() == h.GetPeerId() })
			if refuses(h) && !listed {
				hosts = append(hosts, h)
			}
		}
		return r, err
	})
	return hosts, err
}
