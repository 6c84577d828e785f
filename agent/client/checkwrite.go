package client

import (
	"context"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

// CheckWrite returns ErrDenied if the client may not write one of up to 1,024 paths. It writes nothing. An agent of an earlier release
// may be unable to tell, which counts as allowed.
func (c *Client) CheckWrite(ctx context.Context, paths []string) error {
	request := &apiv1.ClockRequest{Paths: paths, CheckRights: true}
	s, signs := c.KV.(signing)
	if signs {
		s, signs = s.loaded()
	}
	if signs { // the rights are those of the key
		at, err := s.clock(ctx, paths...)
		if err != nil {
			return failed(err)
		}
		request = &apiv1.ClockRequest{Paths: paths, Permit: at.permit(s.key, paths...)}
	}
	_, err := c.KV.Clock(ctx, connect.NewRequest(request))
	if err == nil || api.ErrorOf(err).Message == api.UnknownField || connect.CodeOf(err) == connect.CodeUnimplemented {
		return nil
	}
	return failed(err)
}
