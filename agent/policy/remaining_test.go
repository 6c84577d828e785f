package policy

import (
	"maps"
	"slices"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func TestRepetitionEndsOnlyTheRegistrationsFromBeforeTheRemoval(t *testing.T) {
	a, b := newAgent(t, twoHosts), keyOf("b")
	last := removal{at: time.Now()}
	wrote := func(path string, after time.Duration, registration bool) {
		e := &apiv1.Entry{Path: path, Hlc: record.NewHLC(last.at.Add(after)).String(), Registration: registration}
		a.written = append(a.written, &apiv1.WrittenEntry{Entry: e, Shown: true})
		last.lost.add(path, b.String())
	}
	wrote("/left/b", -time.Hour, true)
	wrote("/configured/b", time.Hour, true)
	wrote("/put/b", -time.Hour, false)
	p := &change{Base: *a.load(t), Report: &Report{}}
	_, err := p.noteRemainingOf(t.Context(), b, last)
	if got := slices.Sorted(maps.Keys(p.Leftovers)); err != nil || !slices.Equal(got, []string{"/left/b"}) {
		t.Errorf("it ends %v, with the error %v", got, err)
	}
}
