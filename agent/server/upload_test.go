package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/server/access"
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

// Node cancels a stream by ending it, and resets it a moment later. The wait for that must leave room for a short deadline.
func TestUploadThatIsResetAfterItsEnd(t *testing.T) {
	message, err := proto.Marshal(&apiv1.UploadRequest{Put: &apiv1.PutRequest{Path: "/x"}, Data: []byte("half")})
	if err != nil {
		t.Fatal(err)
	}
	body := string(append([]byte{0, 0, 0, 0, byte(len(message))}, message...))
	for _, reset := range []bool{true, false} {
		s := startServer(t)
		handler := s.fullHandler()
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(access.WithCaller(t.Context(), access.AsAgent("node")))
			defer cancel()
			if reset {
				go func() {
					synctest.Wait()
					cancel()
				}()
			}
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, apiv1connect.KVUploadProcedure, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/grpc")
			r.Header.Set("Grpc-Timeout", "250m")
			handler.ServeHTTP(httptest.NewRecorder(), r)
		})
		if stored := len(s.fake.Items) > 0; stored == reset {
			t.Errorf("reset %t, stored %t", reset, stored)
		}
	}
}
