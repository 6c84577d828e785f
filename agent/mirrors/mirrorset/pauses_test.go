package mirrorset

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/mirrors/internal/state"
)

// pauseUnderAgent pauses the mirror or the service of a host whose agent keeps running.
func (h *simHost) pauseUnderAgent() {
	h.adjust = append(h.adjust, func(settings map[string]any) { settings["paused"] = true })
	c, set := h.configure(), h.running()
	if !h.service {
		h.w.must(set.Replace(c))
		time.Sleep(simSettle)
		return
	}
	h.stopService()
	time.Sleep(time.Second)
	service := h.newService(c, set.o.Store, set.o.Log)
	ctx, cancel := context.WithCancel(context.Background())
	ended, stopAgent := make(chan struct{}), h.stop
	go func() {
		defer close(ended)
		_ = service.Serve(ctx, &client.Client{Mirrors: agentSocket{set: set}})
	}()
	h.stop = func() {
		stopAgent()
		cancel()
		<-ended
	}
	time.Sleep(simSettle)
}

// pausedAt returns what a host tells others about its paused mirror.
func (h *simHost) pausedAt() *apiv1.StoppedMirror {
	h.w.t.Helper()
	stopped := h.running().Stopped()
	if len(stopped) != 1 || stopped[0].GetPrefix() != "/app" {
		h.w.t.Fatalf("stopped are %v", stopped)
	}
	return stopped[0]
}

func TestPausedMirrorRemembersItsProgress(t *testing.T) {
	withHosts(t, func(w *world) {
		current, behind := w.hosts[1], w.hosts[2]
		current.serviceName, behind.serviceName = "app", "app" // a paused process opens no journal, so only its name says who it is
		w.bootAllButLast()

		lastWrite := time.Now()
		w.settle(map[string]string{"site": "next"})
		current.pauseUnderAgent()
		paused := time.Now()
		w.settle(map[string]string{"site": "bad"})
		behind.pauseUnderAgent()

		before := current.pausedAt()
		if since := before.GetSince().AsTime(); before.GetFilesBehind() || before.GetRefused() || since.Before(lastWrite) || since.After(paused) {
			w.t.Errorf("a mirror that had all values from %v to %v: %v", lastWrite, paused, before)
		}
		if got := behind.pausedAt(); !got.GetFilesBehind() {
			w.t.Errorf("a mirror that held a change back: %v", got)
		}
		current.stop()
		current.start()
		time.Sleep(simSettle)
		if after := current.pausedAt(); !proto.Equal(after, before) {
			w.t.Errorf("after a restart %v, want %v", after, before)
		}
	}, hostKind{}, hostKind{service: true})
}

func TestPausesKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const stored = `[{"dir":"/srv/app","prefix":"/app","end":{"time":"2027-01-02T03:04:05Z","refused":true}}]`
	file := filepath.Join(t.TempDir(), "pauses.json")
	if err := os.WriteFile(file, []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	p, app := openPauses(file, quiet()), state.Outline{Key: "/srv/app", Prefix: "/app"}
	want := state.StopPoint{Time: time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC), Refused: true}
	if got := p.of(&app); got != want {
		t.Errorf("read %+v", got)
	}
	p.see("/srv/other", &apiv1.Mirror{Prefix: "/app", State: string(state.Paused)}, time.Now())
	if got := p.of(&state.Outline{Key: "/srv/other", Prefix: "/app"}); !got.FilesBehind {
		t.Errorf("a mirror that was never seen running: %+v", got)
	}
	p.keepOnly([]state.Outline{app})
	if text, err := os.ReadFile(file); err != nil || string(text) != stored {
		t.Errorf("wrote %s, %v", text, err)
	}
}
