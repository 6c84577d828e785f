package mirrors

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
)

// restartingAgent takes reports only while up is set. Its store always fails: a mirror that works would watch its directory, which
// stops the clock of synctest.
type restartingAgent struct {
	mirror.Source
	apiv1connect.MirrorsClient
	up       atomic.Bool
	attempts atomic.Int32 // of the mirror, while up
	failures atomic.Int32 // reports of the state failing
}

func (a *restartingAgent) List(context.Context, string, func(mirror.File) error) (string, error) {
	if a.up.Load() {
		a.attempts.Add(1)
	}
	return "", errors.New("no list")
}

func (a *restartingAgent) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	if !a.up.Load() {
		return nil, api.Errorf(api.CodeUnreachable, "no agent")
	}
	if r.Msg.GetMirror().GetState() == string(mirror.StateFailing) {
		a.failures.Add(1)
	}
	pause.For(ctx, time.Second)
	return connect.NewResponse(&apiv1.ReportMirrorResponse{}), nil
}

// After an outage of its agent, a service tries again at once, and reports only a failure that lasts.
func TestServiceAfterAnOutageOfItsAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &restartingAgent{}
		m, err := mirror.New(a, mirror.Options{Prefix: "/p", Dir: t.TempDir(), StateDir: t.TempDir(), Log: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		one := &Mirror{Mirror: m, mode: string(mirror.ModePull), log: quiet()}
		var serving sync.WaitGroup
		serving.Go(func() { _ = one.Serve(t.Context(), &client.Client{Mirrors: a}) })
		t.Cleanup(serving.Wait)

		time.Sleep(10 * time.Minute)
		a.up.Store(true)
		time.Sleep(3 * time.Second)
		if a.attempts.Load() < 2 || a.failures.Load() > 0 {
			t.Errorf("%d attempts and %d reported failures after 3 s", a.attempts.Load(), a.failures.Load())
		}
		time.Sleep(reconnectTime)
		if a.failures.Load() == 0 {
			t.Error("a lasting failure is not reported")
		}
	})
}
