package kv

import (
	"context"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// Incoming returns KnownResponse.incoming for a prefix.
func (d *Direct) Incoming(ctx context.Context, prefix string) ([]*apiv1.KnownResponse_Incoming, error) {
	return d.service.incoming(ctx, prefix)
}

func (s *Service) incoming(ctx context.Context, prefix string) (list []*apiv1.KnownResponse_Incoming, err error) {
	if prefix == "" {
		return nil, nil
	}
	prefix, err = record.CleanPrefix(prefix)
	if err != nil {
		return nil, err
	}
	values, err := s.Store.IncomingBelow(prefix)
	if err != nil || len(values) == 0 {
		return nil, err
	}
	snap, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	policy := s.Store.Policy()
	for _, v := range values {
		if record.Reserved(v.Path) || (!s.direct && !s.reads(ctx, policy, v.Path)) {
			continue
		}
		if v.Arrived { // rollouts and renewals decide which version the caller's watch reports
			item, err := snap.Get(v.Path, false)
			if err != nil {
				continue // it is deleted or damaged, so there is nothing to wait for
			}
			v.Version = item.Version
		}
		list = append(list, &apiv1.KnownResponse_Incoming{
			Path: v.Path, Version: v.Version.String(), NoRoom: v.NoRoom, Arrived: v.Arrived, Flowing: v.Flowing,
		})
	}
	return list, nil
}
