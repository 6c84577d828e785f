package mirrors

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"syncagent/agent/client"
)

// standInAfter is how long a service may take to start before the agent hears of it.
const standInAfter = time.Second

// Start returns the mirror that open makes for a service. Open looks at the disk, and may hang there. Meanwhile standIn, which has the
// same settings and never runs, reports to the agent: as starting, and after stall.Limit as stalled. Without an agent, c is nil.
//
// Start does not wait for open after the end of ctx. Then, and if open fails, a service that has reported counts as gone.
func Start(ctx context.Context, c *client.Client, standIn *Mirror, open func() (*Mirror, error)) (*Mirror, error) {
	var (
		m      *Mirror
		err    error
		opened = make(chan struct{})
	)
	standIn.reportID, standIn.standsIn = rand.Text(), true
	standIn.opening.Begin()
	go func() {
		defer close(opened)
		defer standIn.opening.End()
		m, err = open()
	}()
	reports, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var reporting sync.WaitGroup
	defer reporting.Wait()
	for late := time.After(standInAfter); ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-late:
			if c != nil {
				reporting.Go(func() { _ = standIn.Report(reports, c) }) // the mirror itself logs that the agent takes no reports
			}
		case <-opened:
			switch {
			case err != nil:
				stop(err)
			case m.Status().Dir != standIn.Status().Dir: // the arguments named a link or a single file
				stop(ErrSuperseded)
			default: // a write that waits for mirrors must not find a moment without this one
				m.reportID = standIn.reportID
				standIn.relieved.Store(true)
			}
			return m, err
		}
	}
}
