package source

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

var _ mirror.Receiver = Source{}

// Incoming implements mirror.Receiver.
func (s Source) Incoming(ctx context.Context, prefix string) (values []mirror.Incoming, err error) {
	list, err := s.agent().Incoming(ctx, prefix)
	for _, one := range list {
		v, _, err := record.ParseVersion(one.GetVersion())
		if err != nil {
			return nil, fmt.Errorf("path %s: %w", one.GetPath(), err)
		}
		values = append(values, mirror.Incoming{Path: one.GetPath(), Version: v, NoRoom: one.GetNoRoom(), Arrived: one.GetArrived()})
	}
	return values, err
}

// Incoming returns nothing if the agent is of an earlier release, and cannot tell.
func (c overHTTP) Incoming(ctx context.Context, prefix string) ([]*apiv1.KnownResponse_Incoming, error) {
	r, err := c.KV.Known(ctx, connect.NewRequest(&apiv1.KnownRequest{IncomingBelow: prefix}))
	switch {
	case err == nil:
		return r.Msg.GetIncoming(), nil
	case api.ErrorOf(err).Message == api.UnknownField, connect.CodeOf(err) == connect.CodeUnimplemented:
		return nil, nil
	}
	return nil, err
}
