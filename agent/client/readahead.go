package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
)

// An agent ends a list whose caller takes nothing for a minute, so that nobody holds a snapshot without end. The client therefore takes
// at least aheadBytes in every aheadPeriod, whatever its own caller does. Less would not reach the agent through the buffers of a connection.
const (
	aheadPeriod = 10 * time.Second
	aheadBytes  = 4 << 20
)

// readAhead passes on what receive returns, until that returns false or ctx ends, and then closes the channel. A fast reader has one
// message waiting for it. A reader that stalls has up to the rest of the list.
func readAhead(ctx context.Context, receive func() (*apiv1.ListResponse, bool)) <-chan *apiv1.ListResponse {
	out := make(chan *apiv1.ListResponse)
	go func() {
		defer close(out)
		period := time.NewTicker(aheadPeriod)
		defer period.Stop()
		var waiting []*apiv1.ListResponse
		pop := func() { waiting[0], waiting = nil, waiting[1:] }
		taken, owed := 0, 0 // bytes: in this period, and lacking from the last one
		for open := true; open || len(waiting) > 0; {
			if open && (len(waiting) == 0 || owed > 0) {
				var m *apiv1.ListResponse
				m, open = receive()
				if !open {
					continue
				}
				size := proto.Size(m)
				if owed > 0 {
					owed -= size
				} else {
					taken += size
				}
				waiting = append(waiting, m)
				select {
				case out <- waiting[0]:
					pop()
				default:
				}
				continue
			}
			select {
			case out <- waiting[0]:
				pop()
			case <-period.C:
				taken, owed = 0, aheadBytes-taken
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}
