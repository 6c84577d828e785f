package services

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// onVerdict has a function judge the mirrors, by their names.
func (h *testHost) onVerdict(passes func(name string) bool) {
	readTrial = func(state mirror.StateDir) (t mirror.SettingsTrial, _ error) {
		t.Verdict.Result = progress.ResultPassed
		for _, name := range []string{"a", "b", "c"} {
			if state == stateOf("/srv/"+name) && !passes(name) {
				t.Verdict.Result = progress.ResultRefused
			}
		}
		return t, nil
	}
}

func TestRetryLeavesOtherApplicationsAlone(t *testing.T) {
	h := newHost(t, "")
	file := signed(1, "a, on_change: ':'", "b, on_change: ':'", "c")
	for _, try := range []struct{ fails, started string }{
		{"b", "a b c"},
		{"b", "b c"}, // c has no command, and b may need its files
		{"a", "a b c"},
		{"a", "a c"},
		{"", "a b c"},
	} {
		h.onVerdict(func(name string) bool { return name != try.fails })
		if err := h.take(file); (err == nil) != (try.fails == "") {
			t.Fatalf("%+v: %v", try, err)
		}
		h.wantStarted(try.started)
	}
	h.wantUnits("a b c")
}

func TestFullRetriesAreRare(t *testing.T) {
	var s setback
	var fullAt []time.Duration
	all, start := make([]Definition, 1), time.UnixMilli(1e12)
	for age := time.Duration(0); age < 3*24*time.Hour; age += time.Minute {
		now := start.Add(age)
		full := len(s.suspects(all, now)) == 0
		if full {
			fullAt = append(fullAt, age)
		}
		s.note(&all[0], full, now, now)
	}
	wantText(t, fmt.Sprint(fullAt), "[0s 5m0s 25m0s 1h45m0s 7h5m0s 28h25m0s 52h25m0s]")
}

func TestRetryGivesASlowCommandMoreTime(t *testing.T) {
	h := newHost(t, "")
	file := signed(1, "a, on_change: ':', timeout: 1us") // every trial outlasts that
	settings := func() string {
		text, _ := os.ReadFile(h.dir + "/mirror-a.env")
		return string(text)
	}
	h.onVerdict(func(string) bool { return strings.Contains(settings(), `TIMEOUT="4`) })
	for range 2 {
		wantText(t, fmt.Sprint(h.take(file)), "mirror a")
	}
	must(t, h.take(file))
	wantText(t, settings(), `TIMEOUT="1`)
}

// A retry finds the directory there, and its refusal replaces the first one.
func TestRefusalNamesTheDirectoriesThatStay(t *testing.T) {
	stays := t.TempDir()
	s := setback{Dirs: []string{stays + "/removed", stays}}
	for range 2 {
		refusal := s.withLeftDirs(culpritError{error: &failure{"its probe fails", "secret"}})
		if got := brief(refusal); !strings.HasPrefix(got, "its probe fails; ") || !strings.HasSuffix(got, ": "+stays) {
			t.Errorf("other hosts are told %q", got)
		}
	}
}
