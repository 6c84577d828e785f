package client

import (
	"context"
	"errors"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// earlierAgent refuses the fields of a list.
type earlierAgent struct {
	apiv1connect.UnimplementedKVHandler
}

func (earlierAgent) List(context.Context, *connect.Request[apiv1.ListRequest], *connect.ServerStream[apiv1.ListResponse]) error {
	return connect.NewError(connect.CodeInvalidArgument, errors.New(api.UnknownField))
}

// Reading the paths one by one would say that nothing below them has changed.
func TestChangesOfAnEarlierAgentAreAnError(t *testing.T) {
	_, handler := apiv1connect.NewKVHandler(earlierAgent{})
	c := dial(t, Target{Address: serve(t, handler)})
	r := &apiv1.ListRequest{Paths: []string{"/m"}, ChangedAfter: "cursor"}
	_, err := c.Entries(t.Context(), r, func(*apiv1.Entry) error { return nil })
	if e := api.ErrorOf(err); e == nil || e.Message != api.UnknownField {
		t.Errorf("got %v, want the agent's refusal", err)
	}
}
