package mirrors

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/internal/bubble"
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
	bubble.Test(t, func(t *testing.T) {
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

// refusingAgent takes the first report, and refuses all others.
type refusingAgent struct {
	apiv1connect.MirrorsClient
	reports atomic.Int32
}

func (a *refusingAgent) ReportMirror(context.Context, *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	if a.reports.Add(1) > 1 {
		return nil, api.Errorf(api.CodeBadRequest, "not this one")
	}
	return connect.NewResponse(&apiv1.ReportMirrorResponse{Revision: 1}), nil
}

// Report switches the waves off when it gives up, so it must not give up on an agent that has taken reports.
func TestG14_ServiceKeepsItsWavesWhileReportsAreRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m, err := mirror.New(&restartingAgent{}, mirror.Options{Prefix: "/p", Dir: t.TempDir(), StateDir: t.TempDir(), Waves: []string{"1", "all"}, Log: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a, one := &refusingAgent{}, &Mirror{Mirror: m, mode: string(mirror.ModePull), log: quiet()}
		if err := one.Report(ctx, &client.Client{Mirrors: a}); err != nil || a.reports.Load() < 50 {
			t.Errorf("it gave up after %d reports: %v", a.reports.Load(), err)
		}
	})
}

// A write that waits for mirrors finds one at every moment, however long the mirror of a single value takes to start.
func TestSupersededMirrorReportsUntilTheAgentKnowsTheNextOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		services, err := newServices(nil, "", quiet())
		if err != nil {
			t.Fatal(err)
		}
		agent := &client.Client{Mirrors: agentSocket{set: &Set{services: services}}}
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		newMirror := func() *Mirror {
			m, err := mirror.New(&restartingAgent{}, mirror.Options{Prefix: "/p", Dir: t.TempDir(), StateDir: t.TempDir(), Log: quiet()})
			if err != nil {
				t.Fatal(err)
			}
			return &Mirror{Mirror: m, mode: string(mirror.ModePull), log: quiet()}
		}
		requireOnly := func(one *Mirror) {
			t.Helper()
			time.Sleep(time.Minute)
			services.mu.Lock()
			defer services.mu.Unlock()
			for _, known := range services.list {
				if known.status.GetDir() != one.Status().Dir || !known.gone.IsZero() {
					t.Errorf("the agent knows %v", known.status)
				}
			}
			if len(services.list) != 1 {
				t.Errorf("the agent knows %d mirrors", len(services.list))
			}
		}
		empty, next := newMirror(), newMirror()
		defer empty.AwaitValue()()
		ctx, stop := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { stop(ErrSuperseded) })
		_ = empty.Serve(ctx, agent)
		requireOnly(empty)
		next.TakeOver(empty)
		serving.Go(func() { _ = next.Serve(t.Context(), agent) })
		requireOnly(next)
	})
}
