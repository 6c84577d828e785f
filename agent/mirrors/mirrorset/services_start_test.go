package mirrorset

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
)

// onlyServices is an agent that takes reports, and does nothing else.
type onlyServices struct {
	apiv1connect.MirrorsClient
	*services
}

func (a onlyServices) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	return kv.Respond(a.report(ctx, proto.CloneOf(r.Msg)))
}

func TestServiceThatHangsAtItsStart(t *testing.T) {
	t.Parallel()
	for name, dir := range map[string]string{"the mount answers": "/nfs/a", "it is a single file": "/nfs", "it is stopped": ""} {
		synctest.Test(t, func(t *testing.T) {
			agent, _ := newServices(&gates.Host{}, "", slog.New(slog.DiscardHandler))
			c := &client.Client{Mirrors: onlyServices{services: agent}}
			mirrorOf := func(dir string) (*mirrors.Mirror, error) {
				return mirrors.New(&config.MirrorConfig{Prefix: "/p", Dir: dir}, mirrortest.SlowSource{}, mirrors.Setup{StateDir: "/state", Log: quiet()})
			}
			// after returns the alarms after some time, and the most services that the agent has known at once.
			after := func(d time.Duration) (found mirrorAlarms, most int) {
				for range d / time.Second {
					time.Sleep(time.Second)
					agent.endSilent(time.Now())
					list := setOf(agent).states()
					found, most = alarmsOf(list, nil, time.Now()), max(most, len(list))
				}
				return found, most
			}
			standIn, err := mirrorOf("/nfs/a")
			if err != nil {
				t.Fatal(err)
			}
			mount := make(chan string)
			defer close(mount)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var service sync.WaitGroup
			service.Go(func() {
				var m *mirrors.Mirror
				m, err = mirrors.Start(ctx, c, standIn, func() (*mirrors.Mirror, error) { return mirrorOf(<-mount) })
				if err == nil {
					err = m.Report(ctx, c)
				}
			})
			if found, known := after(stall.Limit - 5*time.Second); len(found) > 0 || known != 1 {
				t.Errorf("%s: a slow start gives %d services, and %v", name, known, found)
			}
			if found, _ := after(10 * time.Second); found[alarmcode.MirrorStalled]["/nfs/a"].Message == "" {
				t.Errorf("%s: a start that hangs gives %v", name, found)
			}
			if dir == "" {
				stop()
				service.Wait()
				if found, _ := after(2 * restartTime); !errors.Is(err, context.Canceled) || found[alarmcode.MirrorGone]["/nfs/a"].Message == "" {
					t.Errorf("%s: %v, with the alarms %v", name, err, found)
				}
				return
			}
			mount <- dir
			if found, known := after(2 * restartTime); len(found) > 0 || known != 1 {
				t.Errorf("%s: %d services, and %v", name, known, found)
			}
			stop()
			service.Wait()
		})
	}
}

// A write that waits for mirrors finds one at every moment, however long the mirror of a single value takes to start.
func TestSupersededMirrorReportsUntilTheAgentKnowsTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services, err := newServices(nil, "", quiet())
		if err != nil {
			t.Fatal(err)
		}
		agent := &client.Client{Mirrors: agentSocket{set: &Set{services: services}}}
		var serving sync.WaitGroup
		t.Cleanup(serving.Wait)
		newMirror := func() *mirrors.Mirror {
			m, err := mirrors.New(&config.MirrorConfig{Prefix: "/p", Dir: t.TempDir()}, mirrortest.SlowSource{}, mirrors.Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		requireOnly := func(one *mirrors.Mirror) {
			t.Helper()
			time.Sleep(time.Minute)
			services.mu.Lock()
			defer services.mu.Unlock()
			for _, known := range services.list {
				if known.last.Status.GetDir() != one.Status().Dir || !known.gone.IsZero() {
					t.Errorf("the agent knows %v", known.last.Status)
				}
			}
			if len(services.list) != 1 {
				t.Errorf("the agent knows %d mirrors", len(services.list))
			}
		}
		empty, next := newMirror(), newMirror()
		defer empty.HandOver()()
		ctx, stop := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { stop(mirrors.ErrSuperseded) })
		_ = empty.Serve(ctx, agent)
		requireOnly(empty)
		next.TakeOver(empty)
		serving.Go(func() { _ = next.Serve(t.Context(), agent) })
		requireOnly(next)
	})
}
