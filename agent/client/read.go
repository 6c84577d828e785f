package client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"strconv"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
)

// Entry is what an agent shows at a path.
type Entry struct {
	Path    string
	Value   []byte      // nil where it was not asked for, and in List and Watch if it has more than 256 KiB
	Size    int64       // bytes of the value
	Version string      // for IfVersion
	Mode    fs.FileMode // permission bits of files made of it; 0: none
	Expires time.Time   // zero: never
	Written time.Time   // by the writer's clock
	Author  string      // peer ID of the writer
	Alias   string      // name of the writer in the policy; may be empty

	Recognised bool // the value is private only because it has a private key, so a mirror may let the group of its file read it
}

func entryOf(e *apiv1.Entry) Entry {
	out := Entry{
		Path: e.GetPath(), Value: e.GetValue(), Size: e.GetSize(), Version: e.GetVersion(), Mode: fs.FileMode(e.GetMode()),
		Author: e.GetAuthor(), Alias: e.GetAlias(), Recognised: e.GetRecognised(),
	}
	if e.GetExpires() != nil {
		out.Expires = e.GetExpires().AsTime()
	}
	if hlc, err := strconv.ParseUint(e.GetHlc(), 16, 64); err == nil {
		out.Written = timeOf(hlc)
	}
	return out
}

// Get returns what the agent shows at a path, with its value of any size.
func (c *Client) Get(ctx context.Context, path string) (*Entry, error) {
	e, r, err := c.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer r.Close() //nolint:errcheck // read only
	e.Value, err = io.ReadAll(r)
	if err != nil {
		return nil, failed(err)
	}
	return e, nil
}

// Open is Get for values that need not be in memory. The reader fails if not all of the value comes. It must be closed.
func (c *Client) Open(ctx context.Context, path string) (*Entry, io.ReadCloser, error) {
	e, r, err := c.Download(ctx, path, "")
	if err != nil {
		return nil, nil, failed(err)
	}
	out := entryOf(e)
	return &out, r, nil
}

// A ReadOption changes what List and Watch return.
type ReadOption func(*apiv1.WatchRequest)

// Values asks for the values as well, up to 256 KiB each.
func Values() ReadOption { return func(r *apiv1.WatchRequest) { r.Values = true } }

// Since begins a watch after the event with this cursor, instead of with the present state.
func Since(cursor string) ReadOption { return func(r *apiv1.WatchRequest) { r.Since = cursor } }

// Durable has a watch report a change only when it survives a power cut of the agent's host, up to a second later.
func Durable() ReadOption { return func(r *apiv1.WatchRequest) { r.Durable = true } }

func readRequest(prefix string, options []ReadOption) *apiv1.WatchRequest {
	r := &apiv1.WatchRequest{Prefixes: []string{prefix}}
	for _, o := range options {
		o(r)
	}
	return r
}

// EventType says what an Event reports.
type EventType string

// The types of events.
const (
	EventPut    EventType = "put"    // the entry is shown now
	EventDelete EventType = "delete" // the path is gone: deleted, expired, or not readable any more
	EventSynced EventType = "synced" // the present state is complete
	EventReset  EventType = "reset"  // forget what you have, the present state follows
	EventPolicy EventType = "policy" // another policy is in force
)

// Event is one change. Entry is zero unless it is a put or a delete.
type Event struct {
	Type EventType
	Entry
	More   bool   // further events of the same atomic write follow
	Cursor string // for Since; valid for the agent that sent it
}

var errStopped = errors.New("stopped")

// Watch returns the present state at and below a prefix, then every change, until ctx ends or the loop is left. When the
// agent is lost it continues with the same or the next one: see Follow. An error is the last that the iterator yields.
func (c *Client) Watch(ctx context.Context, prefix string, options ...ReadOption) iter.Seq2[*Event, error] {
	return func(yield func(*Event, error) bool) {
		err := c.Follow(ctx, readRequest(prefix, options), func(e *apiv1.Event) error {
			out := &Event{Type: EventType(api.EventName(e.GetType())), Entry: entryOf(e.GetEntry()), More: e.GetMore(), Cursor: e.GetCursor()}
			if !yield(out, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, failed(err))
		}
	}
}

// Download reads a path, or a version of it, in pieces. The reader fails if not all of the value comes.
func (c *Client) Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := c.KV.Download(ctx, connect.NewRequest(&apiv1.DownloadRequest{Path: path, Version: version}))
	if err == nil && !stream.Receive() {
		err = cmp.Or(stream.Err(), io.ErrUnexpectedEOF)
	}
	if err != nil {
		cancel()
		return nil, nil, err
	}
	d := &download{stream: stream, cancel: cancel, rest: stream.Msg().GetData()}
	e := stream.Msg().GetEntry()
	d.left = e.GetSize()
	return e, d, nil
}

// download reads the messages of a value.
type download struct {
	stream *connect.ServerStreamForClient[apiv1.DownloadResponse]
	cancel context.CancelFunc
	rest   []byte
	left   int64 // bytes of the value that were not read
}

func (d *download) Read(p []byte) (int, error) {
	for len(d.rest) == 0 {
		if !d.stream.Receive() {
			switch err := d.stream.Err(); {
			case err != nil:
				return 0, err
			case d.left > 0:
				return 0, io.ErrUnexpectedEOF
			}
			return 0, io.EOF
		}
		d.rest = d.stream.Msg().GetData()
	}
	n := copy(p, d.rest)
	d.rest, d.left = d.rest[n:], d.left-int64(n)
	return n, nil
}

func (d *download) Close() error {
	d.cancel()
	return d.stream.Close()
}
