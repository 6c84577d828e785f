package mirrors

import (
	"fmt"
	"slices"
	"testing"

	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

func TestG14_QuestionAboutALargeChangeNamesEachKindOfPath(t *testing.T) {
	t.Parallel()
	var change []mirror.Planned
	for n := 1000; n > 0; n-- {
		change = append(change, mirror.Planned{Path: fmt.Sprint("/p/www/", n), Version: at(n)})
	}
	change[500].Path, change[600].Path, change[700].Version.Write = "/p/www/site", "/p/keys/a", record.ID{1}
	named := namedPart(change, "/p/www/site", "/other")
	for _, i := range []int{500, 600, 700} {
		if !slices.Contains(named, change[i]) {
			t.Errorf("%s is left out", change[i].Path)
		}
	}
	if len(named) != wavesPaths || named[0] != change[0] || named[wavesPaths-1] != change[999] {
		t.Errorf("%d paths, from %s to %s", len(named), named[0].Path, named[len(named)-1].Path)
	}
}

func TestEqualPutIsRecognised(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := worldOf(t, 1, nil)
		gates := &waves{Options: Options{Store: staging.Store{Store: w.store}}}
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
			v, err := w.store.Write(t.Context(), []crdtstore.Op{c.op})
			w.must(err)
			if got := gates.onlyRepeats([]mirror.Planned{{Path: c.op.Path, Version: v, Had: had}}); got != c.want {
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
	a.each(func(f *fileState) { f.Verdict.Tests = 0 })
	a.gate.note(&state{status: a.status, commands: []string{"/"}, last: progress.Verdict{Result: progress.ResultOpen}})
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
