package client

import (
	"context"
	"errors"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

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

// wholeLists is an agent that cannot send a part of a list.
type wholeLists struct {
	apiv1connect.UnimplementedKVHandler
}

func (wholeLists) List(ctx context.Context, r *connect.Request[apiv1.ListRequest], stream *connect.ServerStream[apiv1.ListResponse]) error {
	if !proto.Equal(r.Msg, &apiv1.ListRequest{Prefix: "/p"}) {
		return earlierAgent{}.List(ctx, r, stream)
	}
	return stream.Send(&apiv1.ListResponse{Cursor: "whole"})
}

func TestEarlierAgentSendsTheWholeList(t *testing.T) {
	_, handler := apiv1connect.NewKVHandler(wholeLists{})
	c := dial(t, Target{Address: serve(t, handler)})
	for _, r := range []*apiv1.ListRequest{{NoEntries: true}, {Depth: 1, StartsWith: "/p/a"}, {Details: new(uint32(0))}} {
		r.Prefix = "/p"
		if cursor, err := c.Entries(t.Context(), r, nil); err != nil || cursor != "whole" {
			t.Errorf("%v: %q, %v", r, cursor, err)
		}
	}
}
