package server

import (
	"slices"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Each write of a request with many succeeds or fails alone, with the error that it would have by itself.
func TestManyWrites(t *testing.T) {
	s := startServer(t)
	for _, path := range []string{"/a/old", "/a/taken"} {
		s.fake.Items[path] = crdtstore.Item{Path: path, Version: record.Version{HLC: 5}}
	}
	write := func(ops ...*apiv1.Op) *apiv1.BatchRequest { return &apiv1.BatchRequest{Ops: ops} }
	putOp := func(path, value string) *apiv1.Op { return &apiv1.Op{Op: &apiv1.Op_Put{Put: put(path, value).Msg}} }
	deleteOp := func(path string) *apiv1.Op {
		return &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: path}}}
	}
	r := &apiv1.ManyRequest{Writes: []*apiv1.BatchRequest{
		write(putOp("/a/one", "1")),
		write(&apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: "/a/taken", IfAbsent: true}}}),
		write(putOp("/a/x", "x"), deleteOp("/a/old")),
		write(),
		write(deleteOp("/a/none")),
		write(putOp("no path", "")),
	}}
	answer, err := s.client.Writes.Many(t.Context(), connect.NewRequest(r))
	if err != nil {
		t.Fatal(err)
	}
	var codes []string
	for _, one := range answer.Msg.GetResults() {
		codes = append(codes, one.GetError().GetCode())
	}
	want := []string{"", string(api.CodePrecondition), "", string(api.CodeBadRequest), string(api.CodeNotFound), string(api.CodeBadPath)}
	if !slices.Equal(codes, want) {
		t.Errorf("codes %q, want %q", codes, want)
	}
	_, old := s.fake.Items["/a/old"]
	if string(s.fake.Items["/a/one"].Value) != "1" || string(s.fake.Items["/a/x"].Value) != "x" || old {
		t.Errorf("%v", s.fake.Items)
	}

	s.Use(Settings{Requests: 1}) // the request itself
	answer, err = s.client.Writes.Many(t.Context(), connect.NewRequest(r))
	if err != nil || answer.Msg.GetResults()[0].GetError().GetCode() != string(api.CodeBusy) {
		t.Errorf("without room: %v, %v", answer, err)
	}
	r.Writes = make([]*apiv1.BatchRequest, mostWrites+1)
	_, err = s.client.Writes.Many(t.Context(), connect.NewRequest(r))
	if kv.ErrorOf(err).Code != api.CodeTooLarge {
		t.Errorf("%d writes: %v", len(r.Writes), err)
	}
}
