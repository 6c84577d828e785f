package unary

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
)

func TestLimit(t *testing.T) {
	echoInAnHour := func(ctx context.Context, r *connect.Request[string]) (*connect.Response[string], error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(time.Hour):
			return connect.NewResponse(r.Msg), nil
		}
	}
	synctest.Test(t, func(t *testing.T) {
		if _, err := Call(t.Context(), time.Minute, echoInAnHour, new("hello")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with a limit: %v", err)
		}
		if answer, err := Call(t.Context(), 0, echoInAnHour, new("hello")); err != nil || *answer != "hello" {
			t.Errorf("without a limit: %v", err)
		}
	})
}
