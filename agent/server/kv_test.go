package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

func put(path, value string) *connect.Request[apiv1.PutRequest] {
	return connect.NewRequest(&apiv1.PutRequest{Path: path, Value: []byte(value)})
}

func TestKVRoundTrip(t *testing.T) {
	s, ctx := startServer(t), t.Context()
	mode := uint32(0o640)
	written, err := s.client.KV.Put(ctx, connect.NewRequest(&apiv1.PutRequest{
		Path: "/a/b", Value: []byte("\x00\xff"), Mode: &mode, Expiry: &apiv1.PutRequest_Ttl{Ttl: durationpb.New(time.Hour)},
	}))
	if err != nil {
		t.Fatal(err)
	}
	got, err := s.client.KV.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: "/a/b"}))
	if err != nil {
		t.Fatal(err)
	}
	e := got.Msg.GetEntry()
	if string(e.GetValue()) != "\x00\xff" || e.GetMode() != 0o640 || e.GetSize() != 2 || e.GetAlias() != "web1" ||
		!strings.HasPrefix(e.GetVersion(), written.Msg.GetVersion()) || e.GetHlc() != written.Msg.GetHlc() ||
		time.Until(e.GetExpires().AsTime()) < 59*time.Minute {
		t.Errorf("%v", e)
	}
	if _, err := s.client.KV.Put(ctx, put("/a/empty", "")); err != nil {
		t.Fatal(err)
	}
	got, err = s.client.KV.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: "/a/empty"}))
	if err != nil || got.Msg.GetEntry().Value == nil || got.Msg.GetEntry().Mode != nil || got.Msg.GetEntry().Expires != nil {
		t.Errorf("empty value: %v %v", got, err)
	}
	n, err := s.client.KV.Count(ctx, connect.NewRequest(&apiv1.CountRequest{Prefix: "/a/"}))
	if err != nil || n.Msg.GetCount() != 2 {
		t.Errorf("count: %v %v", n, err)
	}
	_, err = s.client.KV.Delete(ctx, connect.NewRequest(&apiv1.DeleteRequest{Path: "/a/b"}))
	if err != nil {
		t.Error(err)
	}
	_, err = s.client.KV.Delete(ctx, connect.NewRequest(&apiv1.DeleteRequest{Path: "/a/b"}))
	if kv.ErrorOf(err).Code != api.CodeNotFound {
		t.Error(err)
	}
	_, err = s.client.KV.Delete(ctx, connect.NewRequest(&apiv1.DeleteRequest{Path: "/a/b", AllowMissing: true}))
	if err != nil {
		t.Error(err)
	}
}

// Every kind of refusal comes through the wire with its code, a message and where there should be one a hint.
func TestKVErrors(t *testing.T) {
	s, ctx := startServer(t), t.Context()
	s.fake.InForce = fake.Policy(1, "/a", "/x", "/nothing")
	s.fake.Items["/x"] = crdtstore.Item{Path: "/x", Version: record.Version{HLC: 5}}
	s.fake.Items["/secret/there"] = crdtstore.Item{Path: "/secret/there", Version: record.Version{HLC: 5}}
	zero, big := uint32(0), uint32(0o1000)
	get := func(path string) error {
		_, err := s.client.KV.Get(ctx, connect.NewRequest(&apiv1.GetRequest{Path: path}))
		return err
	}
	putting := func(r *apiv1.PutRequest) error {
		_, err := s.client.KV.Put(ctx, connect.NewRequest(r))
		return err
	}
	batch := func(ops ...*apiv1.Op) error {
		_, err := s.client.KV.Batch(ctx, connect.NewRequest(&apiv1.BatchRequest{Ops: ops}))
		return err
	}
	opPut := func(path string) *apiv1.Op {
		return &apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: path}}}
	}
	version := record.Version{HLC: 4}.String()
	for name, test := range map[string]struct {
		err  error
		code api.Code
	}{
		"missing":           {get("/nothing"), api.CodeNotFound},
		"denied there":      {get("/secret/there"), api.CodeDenied},
		"denied missing":    {get("/secret/missing"), api.CodeDenied},
		"sys":               {get("/.sys/x"), api.CodeDenied},
		"bad path":          {get("/a//b"), api.CodeBadPath},
		"relative":          {get("a"), api.CodeBadPath},
		"dots":              {get("/a/../b"), api.CodeBadPath},
		"slash":             {get("/a/"), api.CodeBadPath},
		"long":              {get("/" + strings.Repeat("a/", 600) + "a"), api.CodeBadPath},
		"put sys":           {putting(&apiv1.PutRequest{Path: "/.sys/x"}), api.CodeDenied},
		"put large":         {putting(&apiv1.PutRequest{Path: "/a", Value: make([]byte, record.MaxInlineValue+1)}), api.CodeTooLarge},
		"put mode 0":        {putting(&apiv1.PutRequest{Path: "/a", Mode: &zero}), api.CodeBadRequest},
		"put mode":          {putting(&apiv1.PutRequest{Path: "/a", Mode: &big}), api.CodeBadRequest},
		"put ttl":           {putting(&apiv1.PutRequest{Path: "/a", Expiry: &apiv1.PutRequest_Ttl{Ttl: durationpb.New(-1)}}), api.CodeBadRequest},
		"put expires":       {putting(&apiv1.PutRequest{Path: "/a", Expiry: &apiv1.PutRequest_Expires{Expires: timestamppb.New(time.Unix(1, 0))}}), api.CodeBadRequest},
		"put version":       {putting(&apiv1.PutRequest{Path: "/x", IfVersion: version}), api.CodePrecondition},
		"put bad version":   {putting(&apiv1.PutRequest{Path: "/x", IfVersion: "7"}), api.CodeBadRequest},
		"put absent":        {putting(&apiv1.PutRequest{Path: "/x", IfAbsent: true}), api.CodePrecondition},
		"put both":          {putting(&apiv1.PutRequest{Path: "/x", IfAbsent: true, IfVersion: version}), api.CodeBadRequest},
		"batch empty":       {batch(), api.CodeBadRequest},
		"batch nothing":     {batch(&apiv1.Op{}), api.CodeBadRequest},
		"batch twice":       {batch(opPut("/a"), opPut("/a")), api.CodeBadRequest},
		"batch path":        {batch(opPut("/a"), opPut("b")), api.CodeBadPath},
		"batch long":        {batch(make([]*apiv1.Op, record.MaxSlots+1)...), api.CodeTooLarge},
		"count denied":      {last(s.client.KV.Count(ctx, connect.NewRequest(&apiv1.CountRequest{Prefix: "/secret/x"}))), api.CodeDenied},
		"count sys":         {last(s.client.KV.Count(ctx, connect.NewRequest(&apiv1.CountRequest{Prefix: "/.sys"}))), api.CodeDenied},
		"policy nonsense":   {last(s.client.Policy.Apply(ctx, connect.NewRequest(&apiv1.ApplyRequest{Signed: []byte("x")}))), api.CodeBadPolicy},
		"policy low serial": {last(s.client.Policy.Apply(ctx, connect.NewRequest(&apiv1.ApplyRequest{Signed: signedPolicy(1)}))), api.CodePrecondition},
		"watch nothing":     {s.watchError(ctx, &apiv1.WatchRequest{}), api.CodeBadRequest},
		"watch sys":         {s.watchError(ctx, &apiv1.WatchRequest{Prefixes: []string{"/.sys"}}), api.CodeDenied},
		"watch denied":      {s.watchError(ctx, &apiv1.WatchRequest{Prefixes: []string{"/x", "/secret/x"}}), api.CodeDenied},
		"watch bad cursor":  {s.watchError(ctx, &apiv1.WatchRequest{Prefixes: []string{"/"}, Since: "zzz"}), api.CodeBadCursor},
		"list denied":       {s.listError(ctx, "/secret/x"), api.CodeDenied},
		"list bad":          {s.listError(ctx, "//"), api.CodeBadPath},
	} {
		t.Run(name, func(t *testing.T) {
			if test.err == nil {
				t.Fatal("no error")
			}
			e := kv.ErrorOf(test.err)
			if e.Code != test.code || e.Message == "" {
				t.Errorf("code %s, want %s: %v", e.Code, test.code, test.err)
			}
		})
	}
	s.fake.InForce = nil
	if e := kv.ErrorOf(get("/a")); e.Code != api.CodeNoPolicy || e.Hint == "" {
		t.Errorf("no policy: %+v", e)
	}
	s.fake.InForce = fake.Policy(1, "/")
	for is, code := range map[error]api.Code{
		crdtstore.ErrNotFound: api.CodeNotFound, crdtstore.ErrNoPolicy: api.CodeNoPolicy, crdtstore.ErrDenied: api.CodeDenied,
		crdtstore.ErrPrecondition: api.CodePrecondition, crdtstore.ErrTooLarge: api.CodeTooLarge, crdtstore.ErrClock: api.CodeClock,
		crdtstore.ErrFormat: api.CodeOldVersion, crdtstore.ErrDiskFull: api.CodeDiskFull, crdtstore.ErrCorrupt: api.CodeCorrupt,
		crdtstore.ErrBadCursor: api.CodeBadCursor, crdtstore.ErrPolicy: api.CodeBadPolicy, crdtstore.ErrClosed: api.CodeStopping,
	} {
		s.fake.Fail = fmt.Errorf("put: %w", is)
		if e := kv.ErrorOf(putting(&apiv1.PutRequest{Path: "/a"})); e.Code != code || e.Hint != code.Hint() {
			t.Errorf("%v: %+v", is, e)
		}
	}
	s.fake.Fail = errBroken
	if e := kv.ErrorOf(putting(&apiv1.PutRequest{Path: "/a"})); e.Code != api.CodeInternal {
		t.Errorf("%+v", e)
	}
}

func last[T any](_ T, err error) error { return err }

func (s *testServer) watchError(ctx context.Context, r *apiv1.WatchRequest) error {
	stream, err := s.client.KV.Watch(ctx, connect.NewRequest(r))
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // its error is in Err
	for stream.Receive() {
	}
	return stream.Err()
}

func (s *testServer) listError(ctx context.Context, prefix string) error {
	stream, err := s.client.KV.List(ctx, connect.NewRequest(&apiv1.ListRequest{Prefix: prefix}))
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // its error is in Err
	for stream.Receive() {
	}
	return stream.Err()
}

var errBroken = errors.New("broken")
