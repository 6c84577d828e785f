package mirrors

import (
	"context"
	"errors"
	"path/filepath"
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
	"syncagent/agent/config"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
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

// returningAgent is a restartingAgent whose first answer to the mirror takes long, like a pass with a probe. It asks about a path.
type returningAgent struct {
	restartingAgent
	faults atomic.Int32 // answers with a fault
}

func (a *returningAgent) List(ctx context.Context, _ string, _ func(mirror.File) error) (string, error) {
	if !a.up.Load() {
		return "", api.Errorf(api.CodeUnreachable, "no agent")
	}
	pause.For(ctx, 4*reconnectTime)
	return "", errors.New("no list")
}

func (a *returningAgent) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	for _, answer := range r.Msg.GetAnswers() {
		if answer.GetReason() != nil {
			a.faults.Add(1)
		}
	}
	response, err := a.restartingAgent.ReportMirror(ctx, r)
	if err == nil {
		response.Msg.Questions = []*apiv1.MirrorQuestion{{Path: "/p/a"}}
	}
	return response, err
}

// View is List for a template.
func (a *returningAgent) View(ctx context.Context, _ func(template.Reader) error) (string, error) {
	return a.List(ctx, "/", nil)
}

func TestServiceFailsNoWaitDuringItsFirstPassAfterAnOutage(t *testing.T) {
	services := map[string]func(*returningAgent, string, Setup) (*Mirror, error){
		"mirror": func(a *returningAgent, dir string, s Setup) (*Mirror, error) {
			m, err := mirror.New(a, mirror.Options{Prefix: "/p", Dir: dir, StateDir: s.StateDir, Log: s.Log})
			return &Mirror{Mirror: m, mode: string(mirror.ModePull), log: s.Log}, err
		},
		"template": func(a *returningAgent, dir string, s Setup) (*Mirror, error) {
			return NewTemplate(&config.TemplateConfig{Source: "/p/template", FromStore: true}, filepath.Join(dir, "out"), a, s)
		},
	}
	for name, newService := range services {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := &returningAgent{}
				one, err := newService(a, t.TempDir(), Setup{StateDir: t.TempDir(), Log: quiet()})
				if err != nil {
					t.Fatal(err)
				}
				var serving sync.WaitGroup
				serving.Go(func() { _ = one.Serve(t.Context(), &client.Client{Mirrors: a}) })
				t.Cleanup(serving.Wait)

				time.Sleep(time.Minute)
				a.up.Store(true)
				time.Sleep(3 * reconnectTime)
				if a.faults.Load() > 0 || a.failures.Load() > 0 {
					t.Errorf("%d answers with a fault, and %d reported failures", a.faults.Load(), a.failures.Load())
				}
				time.Sleep(3 * reconnectTime)
				if a.faults.Load() == 0 || a.failures.Load() == 0 {
					t.Error("a failure of the pass is not reported")
				}
			})
		})
	}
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
	synctest.Test(t, func(t *testing.T) {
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
