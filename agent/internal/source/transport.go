package source

import (
	"context"
	"errors"
	"io"
	"net/http"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

// transport carries the calls of a Source to the agent: a kv.Direct, which says what they do, or overHTTP.
type transport interface {
	Entries(ctx context.Context, r *apiv1.ListRequest, fn func(*apiv1.Entry) error) (cursor string, err error)
	CheckedEntries(ctx context.Context, r *apiv1.ListRequest, judge func(*apiv1.Gaps) error, fn func(*apiv1.Entry) error) (cursor string, err error)
	Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error)
	Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error)
	Incoming(ctx context.Context, prefix string) ([]*apiv1.KnownResponse_Incoming, error)
	Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error)
	Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error
}

// overHTTP is the transport of other processes.
type overHTTP struct{ *client.Client }

// Write makes a write that is not complete, as in the agent: a mirror cannot know whether more files will be edited.
func (c overHTTP) Write(ctx context.Context, ops []*apiv1.Op, content io.Reader) (*apiv1.WriteResponse, error) {
	return c.WritePart(ctx, ops, content, false)
}

// Watch follows one stream: a mirror lists again after a lost connection. States have no numbers here, see mirror.Change.
func (c overHTTP) Watch(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error, reached func(state uint64)) error {
	reached(0) // the call below returns with the first event, which may never come
	request := connect.NewRequest(r)
	request.Header().Set(api.KeepAliveHeader, "true")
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

// ForFiles has the agent answer a client from now on with what files of its host show: see package staging.
func ForFiles(c *client.Client) { addHeader(c, api.FilesHeader) }

// ForPublishing is ForFiles for a mirror that publishes, and so takes no rollouts.
func ForPublishing(c *client.Client) { addHeader(c, api.RenewalsHeader) }

func addHeader(c *client.Client, name string) {
	h := c.HTTP()
	h.Transport = withHeader{h.Transport, name}
}

type withHeader struct {
	http.RoundTripper
	name string
}

func (t withHeader) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(t.name, "1")
	return t.RoundTripper.RoundTrip(r)
}
