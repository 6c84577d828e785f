package source

import (
	"context"
	"fmt"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Incoming implements mirror.Receiver. It returns the large values below a prefix that the agent is still receiving from other hosts,
// or has just received.
//
// A small write can overtake a large one that was made before it. A mirror asks this so that it can wait for the large value, and does
// not put a file in place before another file that it refers to.
func (s Source) Incoming(ctx context.Context, prefix string) (values []mirror.Incoming, err error) {
	list, err := s.agent().Incoming(ctx, prefix)
	for _, one := range list {
		v, _, err := record.ParseVersion(one.GetVersion())
		if err != nil {
			return nil, fmt.Errorf("path %s: %w", one.GetPath(), err)
		}
		values = append(values, mirror.Incoming{
			Path: one.GetPath(), Version: v, NoRoom: one.GetNoRoom(), Arrived: one.GetArrived(), Flowing: one.GetFlowing(),
		})
	}
	return values, err
}
