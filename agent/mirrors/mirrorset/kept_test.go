package mirrorset

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

// keeperBench is a keeper with one mirror, and its store.
type keeperBench struct {
	*keeper
	now      time.Time
	versions map[record.Version]string
	shownAt  map[string][]time.Time
}

var goodSite = record.Version{HLC: record.HLCFromMilli(1000)}

func (b *keeperBench) Keep(versions map[record.Version]string, shownAt map[string][]time.Time) {
	b.versions, b.shownAt = versions, shownAt
}

func (*keeperBench) HistoryEnds(string, record.Version) (time.Time, error) {
	return time.Date(2030, 1, 8, 0, 0, 0, 0, time.UTC), nil
}

func (*keeperBench) LastVersion(_ string, v record.Version) (record.Version, record.ID) {
	return v, record.ID{}
}

func newKeeperBench(t *testing.T) *keeperBench {
	b := &keeperBench{now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	b.keeper = openKeeper(b, filepath.Join(t.TempDir(), "kept.json"), quiet())
	return b
}

func (b *keeperBench) looks(n int, mirrors ...state.Full) {
	for range n {
		b.look(mirrors, b.now)
		b.now = b.now.Add(overdueInterval)
	}
}

func (b *keeperBench) restart() {
	b.Keep(nil, nil)
	b.now = b.now.Add(2 * (7 * 24 * time.Hour))
	b.keeper = openKeeper(b, b.file.Name(), quiet())
}

func appMirror(word mirror.State) state.Full {
	s := state.Full{Status: &apiv1.Mirror{Name: "app", Dir: "/out", Prefix: "/app", State: string(word)}}
	s.Good.Known = word == mirror.StateOK || word == mirror.StateIncomplete
	return s
}

func refusingMirror() state.Full {
	s := appMirror(mirror.StateIncomplete)
	s.Refused = []mirror.Planned{{Path: "/app/site", Had: goodSite}}
	return s
}

func TestKeeperHoldsUntilTheChangeIsRepaired(t *testing.T) {
	b := newKeeperBench(t)
	b.looks(1, refusingMirror())
	b.restart()
	for _, word := range []mirror.State{state.Gone, state.Paused, mirror.StateStarting, mirror.StateSyncing, mirror.StateFailing} {
		b.looks(releaseLooks, appMirror(word))
	}
	b.looks(releaseLooks)
	b.looks(1, appMirror(mirror.StateOK))
	if b.versions[goodSite] == "" {
		t.Error("the good version is released too early")
	}
	b.looks(releaseLooks, appMirror(mirror.StateOK))
	if len(b.versions)+len(b.shownAt) > 0 {
		t.Errorf("after the repair: %v, %v", b.versions, b.shownAt)
	}
}

func TestKeeperForgetsARemovedMirror(t *testing.T) {
	b := newKeeperBench(t)
	b.looks(1, refusingMirror())
	b.looks(1)
	b.restart()
	before := len(b.versions)
	b.looks(releaseLooks)
	if before != 1 || len(b.versions) > 0 {
		t.Errorf("%d versions at the start, and then %v", before, b.versions)
	}
}

func TestKeeperFreezesWhatATemplateRead(t *testing.T) {
	for _, word := range []mirror.State{state.Paused, state.Gone, mirror.StateHeld, "the agent stops"} {
		b, runs, frozen := newKeeperBench(t), appMirror(mirror.StateOK), appMirror(word)
		runs.Status.Mode, frozen.Status.Mode = api.ModeTemplate, api.ModeTemplate
		runs.Uses = []string{"/app/site"}
		b.looks(1, runs)
		since := b.now
		if word == "the agent stops" {
			b.close(b.now)
		} else {
			b.looks(2, frozen)
		}
		b.restart()
		if len(b.shownAt) != 1 || !slices.EqualFunc(b.shownAt["/app/site"], []time.Time{since}, time.Time.Equal) {
			t.Errorf("%s since %s: %v", word, since, b.shownAt)
		}
	}
}

func TestKeeperIgnoresAMirrorThatTakesEveryChange(t *testing.T) {
	b := newKeeperBench(t)
	b.looks(1, appMirror(state.Paused))
	if len(b.shownAt) > 0 {
		t.Errorf("kept: %v", b.shownAt)
	}
}

func TestKeeperFreezesAPlainMirrorWhileItWaitsForRoom(t *testing.T) {
	b, held, works := newKeeperBench(t), appMirror(mirror.StateHeld), appMirror(mirror.StateOK)
	held.Status.Cause = alarmcode.CauseNoRoom
	works.Good.Known = false
	since := b.now
	b.looks(1, held)
	b.restart()
	b.looks(releaseLooks, held)
	if !slices.EqualFunc(b.shownAt["/app"], []time.Time{since}, time.Time.Equal) {
		t.Errorf("held since %s: %v", since, b.shownAt)
	}
	b.looks(releaseLooks, works)
	if len(b.shownAt)+len(b.mirrors) > 0 {
		t.Errorf("with room: %v, %v", b.shownAt, b.mirrors)
	}
}

func TestAlarmOfWavesNamesTheDeadlineForNewHosts(t *testing.T) {
	for _, gated := range []bool{false, true} {
		b, m := newKeeperBench(t), refusingMirror()
		m.Gated = gated
		b.looks(1, m)
		got := b.addDeadlines(alarmcode.MirrorIncomplete, map[string]alarm.Alarm{"app": {Message: "refused"}})["app"]
		if strings.HasPrefix(got.Message, "refused; after 2030-01-08") != gated || got.Deadline.IsZero() == gated {
			t.Errorf("waves %t: %+v", gated, got)
		}
	}
}

// Many writes in one half minute push a version out of the history, as a week does.
func TestLostDirectoryGetsGoodFilesThatLeftTheHistory(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h, good := w.hosts[0], w.state()
		w.boot(h)
		time.Sleep(20 * time.Second)
		w.wantCurrent(h)
		w.write(map[string]string{"site": "bad"})
		time.Sleep(2 * overdueInterval)
		for i := range 12 {
			w.write(map[string]string{"site": fmt.Sprint("bad", i)})
		}
		for range 2 {
			time.Sleep(simSettle)
			h.stop()
			w.must(os.RemoveAll(h.out()))
			h.start()
			time.Sleep(simSettle)
			w.wantStatus(h, good, "")
		}
	}, hostKind{check: true}, hostKind{rollback: true, service: true})
}
