package mirrorset

import (
	"context"
	"io"
	"net/http"
	"path"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

// idleService is a service with its agent and the socket between them, in virtual time.
type idleService struct {
	onlyServices
	mirrortest.SlowSource
	kill    context.CancelFunc
	reports atomic.Int32
	stopped atomic.Bool // nothing leaves its process, as after SIGSTOP
	hangs   atomic.Bool // its mirror does
	changes chan mirror.Change
}

// startIdleService returns when the service has had nothing to do for some time. Without mayRest it only reports, as in 0.10.0.
func startIdleService(t *testing.T, mayRest bool, idleFor time.Duration) *idleService {
	t.Helper()
	s := &idleService{changes: make(chan mirror.Change)}
	s.services, _ = newServices(&gates.Host{}, "", quiet())
	c := &client.Client{}
	if mayRest {
		var err error
		c, err = client.Dial("/no/socket")
		if err != nil {
			t.Fatal(err)
		}
		c.HTTP().Transport = s
	}
	c.Mirrors = s
	settings := &config.MirrorConfig{Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}
	m, err := mirrors.New(settings, s, mirrors.Setup{Service: "m", StateDir: t.TempDir(), Log: quiet(), Poll: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	var ctx context.Context
	ctx, s.kill = context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = m.Run(ctx) })
	running.Go(func() { _ = m.Report(ctx, c) })
	running.Go(func() {
		for pause.ForBeat(t.Context(), alarmInterval) {
			s.endSilent(time.Now())
		}
	})
	time.Sleep(idleFor)
	return s
}

// waitWhile returns when a flag is not set, or ctx ends.
func waitWhile(ctx context.Context, flag *atomic.Bool) {
	for flag.Load() && pause.For(ctx, 100*time.Millisecond) {
	}
}

func (s *idleService) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	waitWhile(ctx, &s.stopped)
	s.reports.Add(1)
	return s.onlyServices.ReportMirror(ctx, r)
}

// RoundTrip serves a rest.
func (s *idleService) RoundTrip(r *http.Request) (*http.Response, error) {
	signs := make(chan error)
	served, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
	defer cancel()
	go func() {
		for err := error(nil); err == nil; {
			_, err = r.Body.Read(make([]byte, 1))
			waitWhile(r.Context(), &s.stopped)
			select {
			case signs <- err:
			case <-served.Done():
			}
		}
	}()
	s.rest(served, path.Base(r.URL.Path), signs)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func (s *idleService) Fetch(ctx context.Context, of map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	waitWhile(ctx, &s.hangs)
	for path, v := range of {
		if err := fn(mirror.File{Path: path, Version: v, Size: 10}, io.LimitReader(s, 10)); err != nil {
			return err
		}
	}
	return nil
}

func (s *idleService) Watch(ctx context.Context, _, _ string, fn func(mirror.Change) error) error {
	for {
		select {
		case c := <-s.changes:
			if err := fn(c); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *idleService) addFile() {
	s.changes <- mirror.Change{File: mirror.File{Path: "/p/b", Version: record.Version{HLC: 2}, Size: 10}}
}

func (s *idleService) status() *apiv1.Mirror {
	synctest.Wait()
	return statusOf(s.services)[0]
}

func (s *idleService) hasAlarm(code string) bool {
	synctest.Wait()
	return len(alarmsOf(setOf(s.services).statesForAlarms(), nil, time.Now())[code]) > 0
}

// forIdleServices runs a test with and without rests, at several moments between two signs of life.
func forIdleServices(t *testing.T, test func(*testing.T, *idleService)) {
	t.Helper()
	t.Parallel()
	for name, mayRest := range map[string]bool{"rests": true, "reports": false} {
		for _, offset := range []time.Duration{100 * time.Millisecond, 5500 * time.Millisecond, pause.IdleBeat - 100*time.Millisecond} {
			t.Run(name+" "+offset.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(t, startIdleService(t, mayRest, 2*pause.IdleBeat+offset)) })
			})
		}
	}
}

func TestIdleServiceRunsWithoutReports(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startIdleService(t, true, pause.IdleBeat)
		before := s.reports.Load()
		for range 300 {
			time.Sleep(time.Second)
			if got := s.status().GetState(); got != string(mirror.StateOK) {
				t.Fatalf("it is %s", got)
			}
		}
		if n := s.reports.Load() - before; n > 0 {
			t.Errorf("%d reports in five minutes", n)
		}
	})
}

func TestKilledServiceIsGoneAtOnce(t *testing.T) {
	forIdleServices(t, func(t *testing.T, s *idleService) {
		s.kill()
		if got := s.status().GetState(); got != state.Gone {
			t.Errorf("it is %s", got)
		}
	})
}

func TestStoppedServiceIsGoneInTimeAndReturns(t *testing.T) {
	forIdleServices(t, func(t *testing.T, s *idleService) {
		s.stopped.Store(true)
		time.Sleep(4 * time.Second)
		if got := s.status().GetState(); got != string(mirror.StateOK) {
			t.Errorf("after a moment it is %s", got)
		}
		time.Sleep(12 * time.Second)
		if got := s.status().GetState(); got != state.Gone {
			t.Errorf("after 16 s it is %s", got)
		}
		time.Sleep(15 * time.Second)
		if !s.hasAlarm(alarmcode.MirrorGone) {
			t.Error("no alarm after 31 s")
		}
		s.stopped.Store(false)
		time.Sleep(200 * time.Millisecond)
		if got := s.status().GetState(); got != string(mirror.StateOK) {
			t.Errorf("when it continues, it is %s", got)
		}
	})
}

func TestHungServiceIsStalledInTime(t *testing.T) {
	forIdleServices(t, func(t *testing.T, s *idleService) {
		s.hangs.Store(true)
		s.addFile()
		time.Sleep(stall.Limit + 3*time.Second)
		if !s.hasAlarm(alarmcode.MirrorStalled) {
			t.Errorf("no alarm; it is %v", s.status())
		}
	})
}

func TestIdleServiceReportsAChangeWithinASecond(t *testing.T) {
	forIdleServices(t, func(t *testing.T, s *idleService) {
		s.addFile()
		time.Sleep(state.ReportHeld + time.Millisecond)
		if got := s.status(); got.GetFiles() != 2 {
			t.Errorf("it is %v", got)
		}
	})
}

func TestIdleServiceAnswersAtOnce(t *testing.T) {
	forIdleServices(t, func(t *testing.T, s *idleService) {
		p, asked := progress.PathVersion{Path: "/p/a", Version: record.Version{HLC: 1}}, time.Now()
		setOf(s.services).ask([]progress.PathVersion{p}, true)
		if f := s.listed()[0].File(p, true); f.Unanswered || time.Since(asked) > 0 {
			t.Errorf("after %s the answer is %+v", time.Since(asked), f)
		}
	})
}

func TestRestEndsWhenTheAgentNeedsAReport(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*services){
		"the host has another name": func(s *services) { s.noteName("web2") },
		"a twin starts":             func(s *services) { _, _, _ = s.take(twin("2", "a", "other disk", "boot")) },
		"its unit is removed": func(s *services) {
			_, _, _ = s.take(&apiv1.ReportMirrorRequest{Id: "unit", Ended: true, Mirror: twin("", "", "", "").GetMirror()})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newServices(&gates.Host{}, "", quiet())
			if _, _, err := s.take(twin("1", "a", "disk", "boot")); err != nil {
				t.Fatal(err)
			}
			var ended atomic.Bool
			go func() { s.rest(t.Context(), "1", nil); ended.Store(true) }()
			time.Sleep(pause.IdleBeat - time.Second)
			before := ended.Load()
			event(s)
			s.endSilent(time.Now())
			synctest.Wait()
			if before || !ended.Load() || s.list["1"] == nil {
				t.Errorf("%s: the rest had ended before: %t, and afterwards: %t; known are %v", name, before, ended.Load(), statusOf(s))
			}
		})
	}
}

func TestFrozenHostLosesNoIdleService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, _ := newServices(&gates.Host{}, "", quiet())
		if _, _, err := s.take(twin("1", "a", "disk", "boot")); err != nil {
			t.Fatal(err)
		}
		go s.rest(t.Context(), "1", nil)
		s.endSilent(time.Now())
		time.Sleep(reportKept)
		for _, wantGone := range []bool{false, true} {
			time.Sleep(alarmInterval)
			s.endSilent(time.Now())
			if got := statusOf(s)[0].GetState(); (got == state.Gone) != wantGone {
				t.Errorf("it is %s", got)
			}
		}
	})
}
