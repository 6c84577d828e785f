package client

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

// Registered returns the given paths whose present or last value is a registration. It leaves out paths that the caller may not read.
func (c *Client) Registered(ctx context.Context, paths []string) (registered []string, err error) {
	for some := range slices.Chunk(paths, api.MaxKnown) {
		r, err := c.KV.Known(ctx, connect.NewRequest(&apiv1.KnownRequest{RegisteredAmong: some}))
		if lacksRegistered(err) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		registered = append(registered, r.Msg.GetRegistered()...)
	}
	return registered, nil
}

// CheckRestorable returns an error if an earlier version is a registration, or would replace one.
func (c *Client) CheckRestorable(ctx context.Context, old *apiv1.Entry) error {
	registered, err := c.Registered(ctx, []string{old.GetPath()})
	if old.GetRegistration() || len(registered) > 0 {
		return api.RegistrationError(old.GetPath())
	}
	return err
}
