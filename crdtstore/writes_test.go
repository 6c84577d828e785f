package crdtstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
)

func (nd *node) mustWrite(ops ...Op) record.Version {
	nd.t.Helper()
	v, err := nd.Write(nd.t.Context(), ops)
	if err != nil {
		nd.t.Fatal(err)
	}
	nd.clock.advance(time.Second)
	return v
}

// logged returns the paths of the newest writes that are not syncagent's own, each write as one text.
func (nd *node) logged(limit int, prefix string) (writes []string) {
	nd.t.Helper()
	snap := nd.snapshot()
	defer snap.Close()
	q := WriteQuery{Prefixes: []string{prefix}, Enough: func(Logged) bool { return len(writes) == limit }}
	err := snap.Writes(nd.t.Context(), q, func(w Logged) error {
		var paths []string
		for _, p := range w.Paths {
			if !p.Own && !p.Renewal {
				paths = append(paths, p.Path)
			}
		}
		if len(paths) > 0 {
			writes = append(writes, strings.Join(paths, "+"))
		}
		return nil
	})
	if err != nil {
		nd.t.Fatal(err)
	}
	return writes
}

func TestWrites_CostDoesNotGrowWithValuesAndHeartbeats(t *testing.T) {
	t.Parallel()
	cost := func(thousands, heartbeats int) (running, restarted int) {
		n, a, _, _ := three(t, 1)
		for batch := range thousands {
			var ops []Op
			for i := range 1000 {
				ops = append(ops, Op{Path: fmt.Sprintf("/many/%d/%d", batch, i), Value: []byte("v")})
			}
			a.mustWrite(ops...)
		}
		for i := range 20 {
			a.mustWrite(Op{Path: fmt.Sprint("/conf/", i), Value: []byte("v")})
		}
		for range 5 {
			var ops []Op
			for i := range heartbeats { // half of them are registrations, and scripts renew the others
				ops = append(ops, Op{Path: fmt.Sprint("/up/", i), Value: []byte("v"), Expires: a.AgentTime().Add(time.Minute), Registration: i%2 == 0})
			}
			if len(ops) > 0 {
				a.mustWrite(ops...)
			}
		}
		list := func() {
			if got := a.logged(20, "/conf"); len(got) != 20 || got[0] != "/conf/19" {
				t.Fatal(got)
			}
		}
		a.settle()
		running = a.rowsRead(list)
		a.stop()
		a = n.start("a", a.disk)
		a.settle()
		return running, a.rowsRead(list)
	}
	few, _ := cost(1, 0)
	if running, restarted := cost(10, 100); max(running, restarted) > 2*few {
		t.Errorf("20 changes cost %d rows beside 10,000 values and heartbeats, %d after a restart, and %d beside 1,000 values", running, restarted, few)
	}
}

func TestWrites_OfAQuietPrefixDoNotReadTheOtherValues(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	a.loop.Newest.Limit = 1500 // before the first slot
	a.mustWrite(Op{Path: "/conf/a", Value: []byte("v")}, Op{Path: "/conf/b", Value: []byte("v")})
	a.mustWrite(Op{Path: "/conf/b", Delete: true})
	for batch := range 2 {
		var ops []Op
		for i := range 1000 {
			ops = append(ops, Op{Path: fmt.Sprintf("/many/%d/%d", batch, i), Value: []byte("v")})
		}
		a.mustWrite(ops...)
	}
	a.settle()
	rows := a.rowsRead(func() {
		if got := a.logged(20, "/conf"); !slices.Equal(got, []string{"/conf/b", "/conf/a+/conf/b"}) {
			t.Error(got)
		}
	})
	if rows > 2*blindLookups {
		t.Errorf("two changes cost %d rows beside 2,000 newer values", rows)
	}
}

func TestWrites_AreTheSameBeyondTheIndex(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.loop.Newest.Limit = 4 // before the first slot
	var want []string
	for i := range 9 {
		first, second := fmt.Sprint("/a/", i), fmt.Sprint("/b/", i)
		a.mustWrite(Op{Path: first, Value: []byte("v")}, Op{Path: second, Delete: true}, Op{Path: "/c" + second, Value: []byte("v")})
		want = slices.Insert(want, 0, first+"+"+second+"+/c"+second)
	}
	if got := a.logged(100, "/"); !slices.Equal(got, want) {
		t.Error(got)
	}
	if got := a.logged(3, "/b"); !slices.Equal(got, []string{"/b/8", "/b/7", "/b/6"}) {
		t.Error(got)
	}
	a.stop()
	if got := n.start("a", a.disk).logged(100, "/"); !slices.Equal(got, want) {
		t.Error("after a restart:", got)
	}
}

func TestWrites_TellOwnWritesFromChanges(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	withTTL := func(value string, ttl time.Duration) Op {
		return Op{Path: "/ttl", Value: []byte(value), Expires: a.AgentTime().Add(ttl)}
	}
	for _, step := range []struct {
		name   string
		op     func() Op
		change bool
	}{
		{"a value with a TTL", func() Op { return withTTL("1", time.Minute) }, true},
		{"its renewal", func() Op { return withTTL("1", time.Minute) }, false},
		{"another value", func() Op { return withTTL("2", time.Minute) }, true},
		{"another TTL", func() Op { return withTTL("2", time.Hour) }, true},
		{"the same after its expiry", func() Op { a.elapse(2 * time.Hour); return withTTL("2", time.Hour) }, true},
		{"a fact", func() Op { return Op{Path: "/facts/a", Value: []byte("v"), Registration: true} }, false},
		{"a lock", func() Op { return Op{Path: "/locks/a/lock", Value: []byte("holds")} }, false},
		{"the end of a lock", func() Op { return Op{Path: "/locks/a/lock", Delete: true} }, false},
		{"a forced lock", func() Op { return Op{Path: "/locks/b/lock", Delete: true} }, true},
		{"a value of that name", func() Op { return Op{Path: "/doors/front/lock", Value: []byte("idle")} }, true},
		{"a confirmation", func() Op { return Op{Path: record.Confirmation("/ttl", record.Version{}), Delete: true} }, false},
		{"a step of a rollout", func() Op { return Op{Path: record.RolloutDir("/web") + "/driver", Value: []byte("v")} }, false},
	} {
		before := len(a.logged(100, "/"))
		a.mustWrite(step.op())
		if listed := len(a.logged(100, "/")) > before; listed != step.change {
			t.Errorf("%s is a change: %v", step.name, listed)
		}
	}
}

func TestAround_KnowsWhatCameBeforeAndSince(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	var versions []record.Version
	for _, value := range []string{"good", "bad", "worse", "good"} {
		versions = append(versions, a.mustWrite(Op{Path: "/x", Value: []byte(value)}))
	}
	snap := a.snapshot()
	defer snap.Close()
	got, err := snap.Around("/x", versions[1:3])
	if err != nil || got.Before.Version != versions[0] || got.After.Version != versions[2] || len(got.Later) != 1 || !got.IsBefore || got.IsAfter {
		t.Errorf("%+v, %v", got, err)
	}
	got, err = snap.Around("/x", versions[:1])
	if err != nil || !got.Before.Deleted || len(got.Later) != 3 || got.IsBefore || !got.IsAfter {
		t.Errorf("the first version: %+v, %v", got, err)
	}
	if _, err := snap.Around("/y", versions); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
}
