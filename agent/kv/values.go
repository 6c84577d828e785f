package kv

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/sys/ioerr"
)

// Values over 256 KiB go through the API in pieces: none is ever whole in memory.

// ReadValue reads the value of op from r. A large one goes into chunks of the store. Call done after the write has succeeded or
// failed.
func (s *Service) ReadValue(ctx context.Context, op *crdtstore.Op, r io.Reader) (done func(), err error) {
	in := &ioerr.Reader{From: r}
	var first bytes.Buffer
	n, err := io.CopyN(&first, in, record.MaxInlineValue+1)
	if n <= record.MaxInlineValue && errors.Is(err, io.EOF) {
		op.Value = first.Bytes()
		return func() {}, nil
	}
	if err == nil {
		op.Upload, err = s.Store.Upload(ctx, op.Path, io.MultiReader(&first, in))
	}
	if err == nil {
		return op.Upload.Close, nil
	}
	if errors.Is(in.Failed, os.ErrDeadlineExceeded) {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "the value came too slowly; nothing was written", Err: err,
			Hint: "send at least 1 KiB a second, without pauses of more than 30 s"}
	}
	if _, ours := errors.AsType[*api.Error](in.Failed); in.Failed != nil && !ours {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "the value broke off; nothing was written", Err: err}
	}
	return nil, err
}

// Upload serves writes of values of any size.
func (s *Service) Upload(ctx context.Context, stream *connect.ClientStream[apiv1.UploadRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	in := &uploadReader{ctx: ctx, stream: stream, limitRead: s.LimitRead}
	first, err := in.receive()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if first.GetPut() == nil || len(first.GetPut().GetValue()) > 0 {
		return nil, BadRequest("the first message of an upload says what to write, in put, without a value")
	}
	op, err := OpOfPut(first.GetPut(), s.Now())
	signed := first.GetPermit() != nil
	switch { // before the value comes
	case err != nil:
	case first.GetSize() < 0:
		err = BadRequest("size: want 0 or more bytes, not %d", first.GetSize())
	case first.GetRelay() != nil:
		err = BadRequest("relay is for the last message of an upload; a client that signs begins with a permit")
	case signed: // the signed write describes the whole value
		err = s.permitted(first.GetPermit(), op.Path)
	case first.Size == nil && stream.Peer().Protocol != connect.ProtocolConnect: // Node cancels with the frame that ends a whole value
		err = BadRequest("size: over gRPC, the first message must have the size of the value, or a cancelled upload would look complete")
	default:
		err = s.CheckWrite(ctx, []crdtstore.Op{op})
	}
	if err != nil {
		return nil, err
	}
	in.rest, in.size = first.GetData(), first.Size
	done, err := s.ReadValue(ctx, &op, in)
	if err != nil {
		return nil, err
	}
	defer done()
	switch {
	case signed && in.signed == nil:
		return nil, BadRequest("the last message brings no write that the client signed")
	case signed:
		return s.Relay(ctx, connect.NewRequest(in.signed))
	case in.signed != nil:
		return nil, BadRequest("the first message brought no permit")
	}
	op.Complete = api.Complete(stream.RequestHeader().Get(api.CompleteHeader), false)
	return Respond(s.write(ctx, []crdtstore.Op{op}))
}

// uploadReader reads the value that the messages of an upload carry.
type uploadReader struct {
	ctx       context.Context //nolint:containedctx // lives as long as the one call it serves
	stream    *connect.ClientStream[apiv1.UploadRequest]
	limitRead func(context.Context) (received func(bytes int))
	rest      []byte
	size      *int64              // that the first message announced; nil: none
	got       int64               // bytes of all messages so far
	signed    *apiv1.RelayRequest // the client's own write, from the last message
}

func (u *uploadReader) receive() (*apiv1.UploadRequest, error) {
	received := u.limitRead(u.ctx)
	if !u.stream.Receive() {
		if err := u.stream.Err(); err != nil {
			return nil, err
		}
		return nil, io.EOF
	}
	n := len(u.stream.Msg().GetData())
	received(n)
	u.got += int64(n)
	return u.stream.Msg(), nil
}

func (u *uploadReader) Read(p []byte) (int, error) {
	for len(u.rest) == 0 {
		m, err := u.receive()
		switch {
		case u.size != nil && u.got > *u.size:
			return 0, BadRequest("the value is longer than its size of %d bytes; nothing was written", *u.size)
		case u.size != nil && u.got < *u.size && errors.Is(err, io.EOF):
			return 0, BadRequest("the value ended after %d of %d bytes; nothing was written", u.got, *u.size)
		case err != nil:
			return 0, err
		case m.GetPut() != nil || m.GetPermit() != nil || m.Size != nil:
			return 0, BadRequest("put, permit and size are for the first message of an upload")
		case u.signed != nil:
			return 0, BadRequest("relay is for the last message of an upload")
		}
		u.rest, u.signed = m.GetData(), m.GetRelay()
	}
	n := copy(p, u.rest)
	u.rest = u.rest[n:]
	return n, nil
}

// Download serves a value in pieces.
func (s *Service) Download(ctx context.Context, r *connect.Request[apiv1.DownloadRequest], stream *connect.ServerStream[apiv1.DownloadResponse]) error {
	item, err := s.version(ctx, r.Msg.GetPath(), r.Msg.GetVersion())
	if err != nil {
		return err
	}
	ctx, cancel := s.UntilStop(ctx)
	defer cancel()
	content := s.Store.Content(&item)
	defer content.Close() //nolint:errcheck // read only
	message := &apiv1.DownloadResponse{Entry: EntryOf(&item, s.Store.Policy())}
	message.Entry.Value = nil
	if item.Chunks == nil && !item.Damaged { // a small value is in memory already, and needs no buffer
		message.Data = item.Value
		return stream.Send(message)
	}
	for ctx.Err() == nil {
		message.Data, err = record.ReadChunk(content)
		if err != nil {
			return err
		}
		if len(message.Data) == 0 && message.Entry == nil {
			return nil
		}
		if err := stream.Send(message); err != nil {
			return err
		}
		message.Entry = nil
	}
	return streamError(ctx, ctx.Err())
}

// version returns what a path shows with its value, or one of its versions.
func (s *Service) version(ctx context.Context, path, version string) (crdtstore.Item, error) {
	want, err := PreconditionOf(version, false)
	if err != nil {
		return crdtstore.Item{}, err
	}
	if want == nil {
		return s.Item(ctx, path, true)
	}
	snap, err := s.readable(ctx, path)
	if err != nil {
		return crdtstore.Item{}, err
	}
	defer snap.Close()
	item, err := snap.Version(path, *want)
	if !errors.Is(err, crdtstore.ErrNotFound) {
		return item, cmp.Or(err, restorable(&item, version))
	}
	items, err := snap.History(path, false) // it has no index, or is not held
	if err != nil {
		return crdtstore.Item{}, err
	}
	for _, item := range items {
		if !want.Matches(item.Version) {
			continue
		}
		if item.Awaited && !s.Files {
			return crdtstore.Item{}, &crdtstore.UnknownError{Path: path, Reason: crdtstore.NotArrived}
		}
		if err := restorable(&item, version); err != nil {
			return crdtstore.Item{}, err
		}
		return snap.Version(path, item.Version)
	}
	return crdtstore.Item{}, UnknownVersion(path, version)
}

// restorable returns why a version has no value, nil if it has one.
func restorable(i *crdtstore.Item, version string) error {
	switch {
	case i.Deleted:
		return &api.Error{Code: api.CodeBadRequest, Message: fmt.Sprintf("version %s of %s is a delete or has expired", version, i.Path),
			Hint: "syncagent rm deletes; syncagent history shows which versions have a value"}
	case i.Erased:
		return api.Errorf(api.CodeNotFound, "version %s of %s was erased", version, i.Path)
	case i.Size < 0:
		return &api.Error{Code: api.CodeNotFound, Message: fmt.Sprintf("version %s of %s is known, but its value is no longer held here", version, i.Path),
			Hint: "superseded values are kept for store.history; another agent may keep them longer"}
	}
	return nil
}

// tooLargeFor refuses to put a large value into one message.
func tooLargeFor(i *crdtstore.Item) error {
	return &api.Error{Code: api.CodeTooLarge, Message: fmt.Sprintf("the value of %s has %d bytes, too many for one answer", i.Path, i.Size),
		Hint: "Download, syncagent get, and GET " + RawPrefix + i.Path + " give it in pieces"}
}

// largeID names a large value by its content. One that cannot be read is equal to no file, so that an import writes it again.
func largeID(i *crdtstore.Item) []byte {
	if i.Partial {
		return bytes.Clone(i.Entry[:])
	}
	sum := sha256.Sum256(record.ChunkList{Size: uint64(i.Size), Chunks: i.Chunks}.Encode())
	return sum[:]
}

// VersionText returns a version as a field of the API, which is empty for the zero version.
func VersionText(v record.Version) string {
	if v.IsZero() {
		return ""
	}
	return v.String()
}
