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

func TestNewsBringAFullRetry(t *testing.T) {
	h := newHost(t, "")
	programs := t.TempDir()
	t.Setenv("PATH", os.Getenv("PATH")+":"+programs)
	named, why := t.TempDir()+"/client", "its probe fails"
	file := signed(1, "a, on_change: ':'", "b, on_change: '"+named+" --ping'")
	readTrial = func(state mirror.StateDir) (t mirror.SettingsTrial, _ error) {
		t.Verdict.Result = progress.ResultPassed
		if state == stateOf("/srv/b") {
			t.Verdict = progress.Verdict{Result: progress.ResultRefused, Why: why}
		}
		return t, nil
	}
	try := func(started ...string) {
		t.Helper()
		for _, want := range started {
			wantText(t, fmt.Sprint(h.take(file)), why)
			h.wantStarted(want)
		}
	}
	try("a b", "b", "b")
	for _, program := range []string{named, programs + "/psql"} {
		must(t, os.WriteFile(program, nil, 0o755))
		try("a b", "b")
	}
	why = "its command fails"
	try("b", "a b", "b")
	why = "its probe fails"
	try("b", "b")
}

func TestOnlyTheOutputOfAServiceWithShareOutputIsShared(t *testing.T) {
	h := newHost(t, "")
	output := &lastOutput{}
	for serial, c := range []struct{ fails, want string }{{"a", "output of a/a"}, {"b", ""}} {
		readTrial = func(state mirror.StateDir) (t mirror.SettingsTrial, _ error) {
			t.Verdict.Result = progress.ResultPassed
			if state == stateOf("/srv/"+c.fails) {
				t.Verdict.Result, t.Detail = progress.ResultRefused, "output of "+c.fails
			}
			return t, nil
		}
		file := signed(uint64(serial+1), "a, check: ':', waves: [1, all], share_output: true", "b, check: ':', waves: [1, all]")
		wantText(t, fmt.Sprint(h.take(file)), "output of "+c.fails)
		for range 2 {
			var s mirror.Status
			amend(&s, output)
			if got := s.SharedOutput + s.SharedScope; got != c.want {
				t.Errorf("%s fails, and other hosts get %q", c.fails, got)
			}
		}
		if _, err := os.Stat(StateDir + "/" + outputFile); err == nil {
			t.Error("the output stays on the disk")
		}
	}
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
	h.onVerdict(func(string) bool { return strings.Contains(h.settingsOfA(), `timeout: "4`) })
	for range 2 {
		wantText(t, fmt.Sprint(h.take(file)), "mirror a")
	}
	must(t, h.take(file))
	wantText(t, h.settingsOfA(), `timeout: "1`)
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
