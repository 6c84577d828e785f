package writer

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// lacking is an agent that refuses every write with the path /gone.
type lacking struct {
	apiv1connect.UnimplementedKVHandler
}

func (lacking) Batch(_ context.Context, r *connect.Request[apiv1.BatchRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	if slices.ContainsFunc(r.Msg.GetOps(), func(op *apiv1.Op) bool { return op.GetDelete().GetPath() == "/gone" }) {
		return nil, clitest.Error(connect.CodeFailedPrecondition, string(api.CodePrecondition), "/gone has no value")
	}
	return connect.NewResponse(&apiv1.WriteResponse{}), nil
}

func TestChangesOfExpiredValuesAreLeftOut(t *testing.T) {
	for _, c := range []struct {
		lives   time.Duration
		written int
		code    api.Code
	}{{-time.Second, 2, ""}, {time.Hour, 0, api.CodePrecondition}} {
		env := cli.NewEnv(t.Context(), strings.NewReader(""), io.Discard, io.Discard)
		env.Socket = clitest.ServeKV(t, lacking{})
		w, err := New(t.Context(), env, Options{})
		if err != nil {
			t.Fatal(err)
		}
		ops := []*apiv1.Op{batch.DeleteOp("/gone"), batch.DeleteOp("/later"), batch.DeleteOp("/never")}
		err = w.BatchUntil(t.Context(), ops, Expiries{ops[0]: time.Now().Add(c.lives), ops[1]: time.Now().Add(time.Hour)})
		if api.CodeOf(err) != c.code || w.Written != c.written {
			t.Errorf("a value that lives for %s: %d written, %v", c.lives, w.Written, err)
		}
	}
}
