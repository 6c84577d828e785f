package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func markedPart(t *testing.T, root, file string) string {
	t.Helper()
	_, marked, _, err := readMarked(filepath.Join(root, file))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(marked)
}

func TestReadmeHasTheFiguresOfThePage(t *testing.T) {
	got, want := markedPart(t, "../..", readmeFile), strings.TrimSpace(headline(markedPart(t, "../..", pageFile)))
	if got != want || want == "" {
		t.Errorf("the README has\n%s\nbut the page gives\n%s", got, want)
	}
}

func TestWriteFiguresReplacesOnlyTheMarkedParts(t *testing.T) {
	*scale = 1
	root := t.TempDir()
	for _, file := range []string{pageFile, readmeFile} {
		name := filepath.Join(root, file)
		err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte("top\n"+beginMarker+"stale\n"+endMarker+"end\n"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	r := results{"awaited": 12.34, "puts of 64, syncagent": 12_345, "memory 100000": 69.2}
	if err := writeFigures(root, r.tables(fullSizes())); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{pageFile, readmeFile} {
		before, marked, after, err := readMarked(filepath.Join(root, file))
		if err != nil || before != "top\n" || after != "end\n" || strings.Contains(marked, "stale") {
			t.Errorf("%s: %q, %q, %q, %v", file, before, marked, after, err)
		}
		for _, figure := range []string{" 12 ms", " 12,300 ", " 69 MB"} {
			if !strings.Contains(marked, figure) {
				t.Errorf("%s lacks %q:\n%s", file, figure, marked)
			}
		}
	}
	if readme := markedPart(t, root, readmeFile); strings.Contains(readme, "Latency") {
		t.Errorf("the README quotes a figure that was not measured:\n%s", readme)
	}
}

func TestFailedJobsKeepTheOthers(t *testing.T) {
	*scale = 0.001
	jobs := []job{{name: "unknown", limit: time.Hour}, {name: "disk syncs"}, {name: "many files, locally", limit: time.Hour}}
	s := newSeries()
	err := s.run(t.Context(), []stage{{jobs, inTurns}}, 2, time.Hour)
	want := []gap{{"unknown", "failed"}, {"disk syncs", errOverrun.Error()}}
	if !errors.Is(err, errOverrun) || !slices.Equal(s.gaps, want) || len(s.samples["links"]) != 2 {
		t.Errorf("%v, %v, %v", s.samples, s.gaps, err)
	}
}

func TestOnlyStagesInTurnsAreRepeatedAndOnlyInTime(t *testing.T) {
	*scale = 0.001
	jobs := []job{{name: "many files, locally", limit: time.Hour}}
	for _, c := range []struct {
		order  order
		within time.Duration
		want   int
	}{{inTurns, time.Hour, 2}, {inTurns, 0, 1}, {once, time.Hour, 1}} {
		s := newSeries()
		err := s.run(t.Context(), []stage{{jobs, c.order}}, 2, c.within)
		if got := len(s.samples["links"]); err != nil || got != c.want {
			t.Errorf("%+v: %d runs, %v", c, got, err)
		}
	}
}

func TestFiguresAreMedians(t *testing.T) {
	s := &series{samples: map[string][]float64{"odd": {9, 1, 2}, "even": {9, 1, 2, 4}}}
	if r := s.medians(); r["odd"] != 2 || r["even"] != 3 {
		t.Error(r)
	}
}

func TestGoalIsJudgedOnlyIfMeasured(t *testing.T) {
	r := results{"peer": 10, "quick": 20, "slow": 21}
	got := r.verdicts([]goal{{"quick", 2, "peer"}, {"slow", 20, ""}, {"absent", 2, "peer"}, {"quick", 2, "absent"}})
	if got != "met: quick is 20, goal 2 times peer\nmissed: slow is 21, goal 20\n" {
		t.Error(got)
	}
}

func TestGoalBeyondItsFloorIsStillMissed(t *testing.T) {
	got := results{"memory 0": 50, "memory 100000": 50}.verdicts([]goal{{"memory 100000", 45, ""}})
	if got != "missed: memory 100000 is 50, goal 45 (floor: 50 MB for an empty agent)\n" {
		t.Error(got)
	}
}
