package source

import (
	"context"
	"errors"
	"io"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

// transport carries the calls of a Source to the agent. There are three: kv.Direct inside the agent, overHTTP in other processes, and
// failover, which wraps overHTTP for a client with several agents.
type transport interface {
	// Entries calls fn for each value that r selects. The cursor names the state of the store that was listed, so that a watch or a
	// later list can continue from there.
	Entries(ctx context.Context, r *apiv1.ListRequest, fn func(*apiv1.Entry) error) (cursor string, err error)
	// CheckedEntries is Entries, but first calls judge with the gaps: counts of the values that exist and cannot be listed.
	CheckedEntries(ctx context.Context, r *apiv1.ListRequest, judge func(*apiv1.Gaps) error, fn func(*apiv1.Entry) error) (cursor string, err error)
	// Download opens one value of any size. An empty version means the current one.
	Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error)
	// Known returns what has become of each version, in the order of the request: whether it has arrived, was deleted, has expired.
	Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error)
	// Incoming returns the large values below a prefix that are on their way to the agent.
	Incoming(ctx context.Context, prefix string) ([]*apiv1.KnownResponse_Incoming, error)
	// Registered returns the given paths that belong to a registration.
	Registered(ctx context.Context, paths []string) ([]string, error)
	// PathModes returns what puts without a mode would keep, in the order of the paths.
	PathModes(ctx context.Context, paths []string, keyed ...string) ([]*apiv1.PathMode, error)
	// Write applies all ops atomically. Content is nil, or the large value of the only op.
	Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error)
	// Watch calls fn for each change, until ctx ends or fn fails. It calls reached at the start and after each batch of changes, with
	// the number of the store's state that the caller has now seen in full.
	Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error
}

// errStopList is what a callback returns to end a list early, because the start of the answer has all that it needs.
var errStopList = errors.New("the rest of the list is not needed")

// overHTTP is the transport of a mirror or template that runs outside the agent. The client has the methods that are missing here.
type overHTTP struct{ *client.Client }

// Write implements transport. It does not mark the write as complete, which would let commands run without their debounce: a mirror
// cannot know whether more files will be edited. The same is true inside the agent.
func (c overHTTP) Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
	return c.WritePart(ctx, ops, content, false)
}

// Watch implements transport. It follows one stream and does not reconnect, because a mirror lists again after a lost connection.
// The API does not number the states of the store, so reached always gets 0.
func (c overHTTP) Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error {
	reached(0) // the call below returns with the first event, which may never come
	request := connect.NewRequest(r)
	if !c.IsLocal() { // no proxy ends an idle socket, and each message would wake both processes
		request.Header().Set(api.KeepAliveHeader, "true")
	}
	stream, err := c.KV.Watch(ctx, request)
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // its error is stream.Err
	for stream.Receive() {
		for _, e := range stream.Msg().GetEvents() {
			if err := fn(e); err != nil {
				return err
			}
		}
		if len(stream.Msg().GetEvents()) > 0 {
			reached(0)
		}
	}
	if stream.Err() == nil && ctx.Err() == nil {
		return errors.New("the agent ended the watch")
	}
	return stream.Err()
}

// Incoming implements transport.
func (c overHTTP) Incoming(ctx context.Context, prefix string) ([]*apiv1.KnownResponse_Incoming, error) {
	r, err := c.KV.Known(ctx, connect.NewRequest(&apiv1.KnownRequest{IncomingBelow: prefix}))
	if err != nil {
		return nil, err
	}
	return r.Msg.GetIncoming(), nil
}
