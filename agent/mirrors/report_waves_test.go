package mirrors

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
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
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/source"
	"syncagent/crdtstore"
	"syncagent/internal/sys/pause"
)

// failingAgent fails the reports of a service with a code. Without one, it lets every change go.
type failingAgent struct {
	apiv1connect.MirrorsClient
	code      atomic.Pointer[api.Code]
	signedOff atomic.Bool
}

func (a *failingAgent) ReportMirror(ctx context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	code, prepares := a.code.Load(), r.Msg.GetPrepare() != nil
	if code != nil && (*code == api.CodeDenied || !prepares) {
		return nil, api.Errorf(*code, "no")
	}
	a.signedOff.Store(r.Msg.GetEnded())
	if !prepares {
		pause.For(ctx, time.Second)
	}
	return connect.NewResponse(&apiv1.ReportMirrorResponse{Revision: state.ReportRevision}), nil
}

// refusedService is a service for /p and its agent.
type refusedService struct {
	t          *testing.T
	agent      failingAgent
	store      *fake.Store
	dir, state string
	log        bytes.Buffer
	signOff    bool
}

func newRefusedService(t *testing.T) *refusedService {
	return &refusedService{t: t, store: fake.NewStore(), dir: t.TempDir(), state: t.TempDir()}
}

// open returns the mirror of a new process.
func (s *refusedService) open(warnOnce func(string), waves ...string) *Mirror {
	settings := &config.MirrorConfig{Prefix: "/p", Dir: s.dir, Mode: "pull", Waves: waves}
	setup := Setup{StateDir: s.state, Log: slog.New(slog.NewTextHandler(&s.log, nil)), Poll: time.Second, SignOff: s.signOff, WarnOnce: warnOnce}
	one, err := New(settings, source.InAgent(s.store), setup)
	if err != nil {
		s.t.Fatal(err)
	}
	return one
}

// single returns the mirror of a single run with waves. It asks s.agent, and not the agent of its source.
func (s *refusedService) single() *Mirror {
	one := s.open(func(string) {}, "1", "all")
	one.source, one.prepare = nil, prepareBy(&client.Client{Mirrors: &s.agent})
	return one
}

// run lets a new process of the service run for a minute.
func (s *refusedService) run(waves ...string) {
	one := s.open(nil, waves...)
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	_ = one.Serve(ctx, &client.Client{Mirrors: &s.agent}) // it ends with ctx
}

func (s *refusedService) write(op crdtstore.Op) {
	if _, err := s.store.Write(s.t.Context(), []crdtstore.Op{op}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *refusedService) want(when, text string) {
	s.t.Helper()
	if got, _ := os.ReadFile(filepath.Join(s.dir, "a")); string(got) != text {
		s.t.Errorf("%s, the file has %q, want %q", when, got, text)
	}
}

func TestG14_NoErrorSwitchesTheWavesOfAServiceOff(t *testing.T) {
	for _, code := range []api.Code{api.CodeDenied, api.CodeBadRequest, api.CodeNotFound, api.CodeNoPolicy} {
		t.Run(string(code), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRefusedService(t)
				s.write(crdtstore.Op{Path: "/p/a", Value: []byte("old")})
				s.run("1", "all")
				s.write(crdtstore.Op{Path: "/p/a", Value: []byte("new")})
				s.agent.code.Store(&code)
				s.run("1", "all")
				s.want("while reports fail", "old")
				s.agent.code.Store(nil)
				s.run("1", "all")
				s.want("after its turn", "new")
			})
		})
	}
}

// Its prefix is a value, so another mirror is about to take its place. If it said that it lacks the value, a new host would leave that out.
func TestG14_MirrorThatIsOfNoKindYetIsNoWitnessOfAFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRefusedService(t)
		s.write(crdtstore.Op{Path: "/p", Value: []byte("cert")})
		settings := &config.MirrorConfig{Prefix: "/p", Dir: filepath.Join(s.dir, "p"), Mode: "pull", Waves: []string{"1", "all"}}
		one, err := New(settings, source.InAgent(s.store), Setup{StateDir: s.state, Log: quiet(), Poll: time.Second, Kind: Kind{Open: true}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = one.Serve(ctx, &client.Client{Mirrors: &s.agent}) }) // it ends with ctx
		time.Sleep(10 * time.Second)
		if one.lastGood().Known {
			t.Error("it claims a last good state without the value")
		}
	})
}

func TestG14_OnlyWavesNeedTheRightToReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRefusedService(t)
		s.agent.code.Store(new(api.CodeDenied))
		s.write(crdtstore.Op{Path: "/p/a", Value: []byte("first")})
		s.run("1", "all")
		s.want("with waves", "")
		if !strings.Contains(s.log.String(), "the right `control`") {
			t.Errorf("the log does not name the right:\n%s", &s.log)
		}
		s.run()
		s.want("without waves", "first")
	})
}

func TestG14_WavesWithoutTheRightStillRemoveExpiredValues(t *testing.T) {
	for _, name := range []string{"service", "single run"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRefusedService(t)
				s.write(crdtstore.Op{Path: "/p/a", Value: []byte("old")})
				s.write(crdtstore.Op{Path: "/p/token", Value: []byte("secret"), Expires: time.Now().Add(time.Hour)})
				s.run("1", "all")
				token := filepath.Join(s.dir, "token")
				if _, err := os.Stat(token); err != nil {
					t.Fatal(err)
				}
				s.agent.code.Store(new(api.CodeDenied))
				s.write(crdtstore.Op{Path: "/p/a", Value: []byte("new")})
				time.Sleep(2 * time.Hour)
				s.write(crdtstore.Op{Path: "/p/token", Delete: true}) // this store lets nothing expire by itself
				if name == "service" {
					s.run("1", "all")
				} else {
					_, _, previewed := s.single().Preview(t.Context())
					for _, err := range []error{previewed, s.single().Once(t.Context())} {
						if kv.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), "the right `control`") {
							t.Errorf("it does not name the right: %v", err)
						}
					}
				}
				s.want("without the right", "old")
				if _, err := os.Stat(token); !errors.Is(err, os.ErrNotExist) {
					t.Errorf("the expired value is still there: %v", err)
				}
			})
		})
	}
}

func TestServiceSignsOffOnlyIfItIsToldTo(t *testing.T) {
	for _, signOff := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newRefusedService(t)
			s.signOff = signOff
			s.run()
			if s.agent.signedOff.Load() != signOff {
				t.Errorf("with SignOff %t, its last report says the opposite", signOff)
			}
		})
	}
}
