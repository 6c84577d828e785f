package gates

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

func TestG14_QuestionsAboutALargeChangeNameEveryPath(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, state.MaxPaths, state.MaxPaths + 1, 1000} {
		var change []mirror.Planned
		for n := size; n > 0; n-- {
			change = append(change, mirror.Planned{Path: fmt.Sprint("/p/", n), Version: at(n)})
		}
		pages := pagesOf(change)
		if named := versionsOf(slices.Concat(pages...)); len(named) != size {
			t.Errorf("%d of %d paths are named", len(named), size)
		}
		if slices.ContainsFunc(pages, func(page []mirror.Planned) bool { return len(page) != min(size, state.MaxPaths) }) {
			t.Errorf("a question about %d paths is too large, or looks complete", size)
		}
	}
}

func TestG14_EveryQuestionAboutALargeChangeCounts(t *testing.T) {
	t.Parallel()
	passed, absent := wave.Answer{Kind: wave.Healthy, For: time.Minute}, wave.Answer{Kind: wave.NotParticipating, Partial: true}
	partly, briefly := wave.Answer{Kind: wave.Healthy, For: time.Minute, Partial: true}, wave.Answer{Kind: wave.Healthy, For: time.Second}
	refusal := wave.Answer{Kind: wave.Refused, Path: "/p/site", Partial: true}
	down := wave.Answer{Kind: wave.NotParticipating, Grounds: progress.FailureUnclear, Partial: true}
	for _, c := range []struct{ newer, next, want wave.Answer }{
		{passed, passed, passed},
		{briefly, passed, briefly},
		{passed, partly, partly},
		{passed, absent, partly},
		{absent, passed, partly},
		{passed, refusal, refusal},
		{passed, down, down},
		{passed, wave.Answer{Kind: wave.Tries}, wave.Answer{Kind: wave.Tries}},
	} {
		if got := withPage(c.newer, c.next); got != c.want {
			t.Errorf("%+v and %+v give %+v", c.newer, c.next, got)
		}
	}
}

func TestEqualPutIsRecognised(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := mirrortest.LoneStore(t)
		var had record.Version
		for _, c := range []struct {
			op   crdtstore.Op
			want bool
		}{
			{crdtstore.Op{Value: []byte("one")}, false},
			{crdtstore.Op{Value: []byte("one")}, true},
			{crdtstore.Op{Value: []byte("two")}, false},
			{crdtstore.Op{Value: []byte("two"), Mode: 0o600}, false},
			{crdtstore.Op{Delete: true}, false},
		} {
			c.op.Path = "/repeated"
			v, err := store.Write(t.Context(), []crdtstore.Op{c.op})
			if err != nil {
				t.Fatal(err)
			}
			if got := onlyRepeats(staging.Store{Store: store}, []mirror.Planned{{Path: c.op.Path, Version: v, Had: had}}); got != c.want {
				t.Errorf("%+v repeats: %t", c.op, got)
			}
			had = v
		}
	})
}

// A first fill is not probed, and earlier releases have recorded no tests.
func TestEqualPutNeedsAPassButNoProof(t *testing.T) {
	t.Parallel()
	a := newAsked(t)
	a.each(func(f *state.File) { f.Verdict.Tests = 0 })
	a.gate.Note(&state.Full{Status: a.Status, Commands: []string{"/"}, Last: progress.Verdict{Result: progress.ResultOpen}})
	q := a.gate.question(a.change)
	for _, repeats := range []bool{false, true} {
		if repeats {
			withoutProof(q)
		}
		a.tests = q.GetTests()
		for _, v := range q.GetChange() {
			a.inquiry.commands[v.GetPath()] = v.GetCommand()
		}
		if got := a.answer(); got.Kind != wave.Healthy || got.Partial == repeats {
			t.Errorf("it repeats: %t: %+v", repeats, got)
		}
	}
	a.fail(0)
	if got := a.answer(); got.Kind != wave.Refused {
		t.Errorf("its trigger has failed: %+v", got)
	}
}
