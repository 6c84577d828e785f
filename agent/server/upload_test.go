package server

import (
	"strings"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

func TestUploadWithASize(t *testing.T) {
	for size, want := range map[int64]string{-1: "0 or more", 0: "longer", 3: "longer", 4: "", 5: "after 4 of 5 bytes"} {
		s := startServer(t)
		stream := s.client.KV.Upload(t.Context())
		_ = stream.Send(&apiv1.UploadRequest{Put: &apiv1.PutRequest{Path: "/x"}, Size: &size, Data: []byte("ab")}) // the answer has the error
		_ = stream.Send(&apiv1.UploadRequest{Data: []byte("cd")})
		_, err := stream.CloseAndReceive()
		if stored := len(s.fake.Items) > 0; stored != (want == "") {
			t.Errorf("size %d: stored %t, %v", size, stored, err)
		}
		if want != "" && (api.CodeOf(err) != api.CodeBadRequest || !strings.Contains(err.Error(), want)) {
			t.Errorf("size %d: %v", size, err)
		}
	}
}

// Node cancels a stream by ending it, and resets it some time later. Only the size tells that end from the end of the value.
func TestUploadOverGRPCNeedsASize(t *testing.T) {
	for _, size := range []*int64{nil, new(int64(4))} {
		s := startServer(t)
		stream := apiv1connect.NewKVClient(s.overHTTP2(t), "http://agent", connect.WithGRPC()).Upload(t.Context())
		_ = stream.Send(&apiv1.UploadRequest{Put: &apiv1.PutRequest{Path: "/x"}, Size: size, Data: []byte("half")}) // the answer has the error
		_, err := stream.CloseAndReceive()
		refused := connect.CodeOf(err) == connect.CodeInvalidArgument
		if stored := len(s.fake.Items) > 0; stored != (size != nil) || stored == refused {
			t.Errorf("with a size: %t; stored %t, %v", size != nil, stored, err)
		}
	}
}
