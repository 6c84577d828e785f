package mirrorset

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
)

func TestEndOfServiceOutlastsRestart(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services.json")
	load := func() *services {
		t.Helper()
		s, err := newServices(nil, file, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := load()
	for _, word := range []string{"held", "ok"} {
		r := report("/srv/files", "pull")
		r.Mirror.State = word
		if _, _, err := s.take(r); err != nil || len(setOf(s).Stopped()) > 0 {
			t.Fatalf("%s: while it runs: %v, %v", word, setOf(s).Stopped(), err)
		}
		s.endSilent(time.Now().Add(2 * reportKept))
		before := setOf(s).Stopped()
		if len(before) != 1 || before[0].GetFilesBehind() != (word == "held") {
			t.Fatalf("%s: stopped are %v", word, before)
		}
		if after := setOf(load()).Stopped(); len(after) != 1 || !proto.Equal(after[0], before[0]) {
			t.Errorf("%s: after a restart %v, want %v", word, after, before)
		}
	}
}

// afterRemoval returns services that still count the process "1" as running when the unit of its directory is removed.
func afterRemoval(t *testing.T) *services {
	t.Helper()
	s, err := newServices(nil, filepath.Join(t.TempDir(), "services.json"), quiet())
	if err != nil {
		t.Fatal(err)
	}
	process := twin("1", "a", "disk", "boot")
	removal := &apiv1.ReportMirrorRequest{Id: "unit", Ended: true, Mirror: &apiv1.Mirror{Prefix: "/", Dir: process.GetMirror().GetDir()}}
	for _, r := range []*apiv1.ReportMirrorRequest{process, removal} {
		if _, _, err := s.take(r); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestRemovedServiceIsForgotten(t *testing.T) {
	t.Parallel()
	silent, cutShort := afterRemoval(t), afterRemoval(t)
	silent.endSilent(time.Now().Add(reportKept / 2))
	cutShort.ended("1")
	restarted, err := newServices(nil, afterRemoval(t).file.Name(), quiet())
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*services{"it stays silent": silent, "its report is cut short": cutShort, "the agent restarts": restarted} {
		if list := statusOf(s); len(list) > 0 {
			t.Errorf("%s: the agent still knows %v", name, list)
		}
	}
}

func TestTwinOfRemovedServiceStillCounts(t *testing.T) {
	t.Parallel()
	s := afterRemoval(t)
	if list := statusOf(s); len(list) != 1 {
		t.Errorf("before its next report, the agent knows %v", list)
	}
	if _, _, err := s.take(twin("1", "a", "disk", "boot")); err != nil {
		t.Fatal(err)
	}
	s.ended("1")
	if list := statusOf(s); len(list) != 1 || list[0].GetState() != state.Gone {
		t.Errorf("after it has died, the agent knows %v", list)
	}
}
