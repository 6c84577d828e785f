package crdtstore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

func (nd *node) snapshot() *Snapshot {
	nd.t.Helper()
	snap, err := nd.Snapshot()
	if err != nil {
		nd.t.Fatal(err)
	}
	return snap
}

// answer returns present, absent, or the reason why the node cannot tell.
func (nd *node) answer(path string) string {
	nd.t.Helper()
	snap := nd.snapshot()
	defer snap.Close()
	l, err := snap.Lookup(path)
	if err != nil {
		nd.t.Fatal(err)
	}
	present, err := l.Present()
	if unknown, ok := errors.AsType[*UnknownError](err); ok {
		return unknown.Reason.String()
	}
	return map[bool]string{true: "present", false: "absent"}[present]
}

func (nd *node) gaps(q GapQuery) Gaps {
	nd.t.Helper()
	snap := nd.snapshot()
	defer snap.Close()
	gaps, err := snap.Gaps(nd.t.Context(), q)
	if err != nil {
		nd.t.Fatal(err)
	}
	return gaps
}

func (nd *node) write(ops ...Op) record.Version {
	nd.t.Helper()
	v, err := nd.Write(nd.t.Context(), ops)
	if err != nil {
		nd.t.Fatal(err)
	}
	return v
}

// takeBlocks brings the blocks of another node without their entries.
func (nd *node) takeBlocks(from *node) {
	nd.t.Helper()
	bring := func(p record.Parcel) error {
		_, err := nd.Ingest(nd.t.Context(), from.self, []record.Parcel{{Block: slices.Clone(p.Block)}})
		return err
	}
	if err := from.Missing(nd.t.Context(), nd.Vector(from.self), nd.self, bring); err != nil {
		nd.t.Fatal(err)
	}
}

// halfBlind returns a host b that may write everything and read /open, and the versions that decide its paths. It waits for two values.
func halfBlind(t *testing.T) (n *testNet, b *node, versions map[string]record.Version) {
	t.Helper()
	n = newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	a.apply(n.policy([]string{"a", "b"}, "* peer", "* / write", "a / read", "b /open read"))
	versions = map[string]record.Version{}
	for _, path := range []string{"/open/here", "/open/outdated", "/closed/theirs", "/closed/removed"} {
		versions[path] = a.write(Op{Path: path, Value: []byte("1"), Mode: 0o600})
	}
	b.pull(a)
	n.clock.advance(time.Minute)
	versions["/closed/own"] = b.put("/closed/own", "1")
	versions["/closed/removed"] = b.write(Op{Path: "/closed/removed", Delete: true})
	versions["/open/awaited"], versions["/open/outdated"] = a.put("/open/awaited", "1"), a.put("/open/outdated", "2")
	b.takeBlocks(a)
	return n, b, versions
}

func TestLookupHasThreeAnswers(t *testing.T) {
	t.Parallel()
	_, b, _ := halfBlind(t)
	for path, want := range map[string]string{
		"/open/here": "present", "/open/never": "absent", "/closed/never": "absent", "/closed/removed": "absent",
		"/open/awaited": NotArrived.String(), "/open/outdated": NotArrived.String(),
		"/closed/theirs": NotReadable.String(), "/closed/own": NotReadable.String(),
	} {
		if got := b.answer(path); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}

func TestGaps(t *testing.T) {
	t.Parallel()
	n, b, _ := halfBlind(t)
	lately := time.UnixMilli(n.clock.wall).Add(-time.Second)
	for _, c := range []struct {
		query GapQuery
		want  Gaps
	}{
		{GapQuery{Prefixes: []string{"/"}}, Gaps{NotReadable: 2, NotArrived: 1, Outdated: 1}},
		{GapQuery{Prefixes: []string{"/"}, OnlyReadable: true}, Gaps{NotArrived: 1, Outdated: 1}},
		{GapQuery{Prefixes: []string{"/open"}}, Gaps{NotArrived: 1, Outdated: 1}},
		{GapQuery{Prefixes: []string{"/open/here", "/ope", "/elsewhere"}}, Gaps{}},
		{GapQuery{Prefixes: []string{"/closed"}}, Gaps{NotReadable: 2}},
		{GapQuery{Prefixes: []string{"/"}, Except: []string{"/closed/", "/open/awaited", "/open/outdated/"}}, Gaps{Outdated: 1}},
		{GapQuery{Prefixes: []string{"/closed"}, Deletes: true}, Gaps{NotReadable: 3}},
		{GapQuery{Prefixes: []string{"/closed/theirs"}, Since: lately}, Gaps{}},
		{GapQuery{Prefixes: []string{"/closed/removed"}, Since: lately}, Gaps{NotReadable: 1}},
		{GapQuery{Prefixes: []string{"/open", "/closed/own", "/closed/own"}, Exact: true}, Gaps{NotReadable: 1}},
	} {
		if got := b.gaps(c.query); got != c.want {
			t.Errorf("%+v: %+v, want %+v", c.query, got, c.want)
		}
	}
}

func TestConditionsNeedAKnownAnswer(t *testing.T) {
	t.Parallel()
	absent := func(record.Version) Op { return Op{IfVersion: new(record.Version)} }
	latest := func(v record.Version) Op { return Op{IfVersion: &v} }
	other := func(record.Version) Op { return Op{IfVersion: &record.Version{HLC: 1}} }
	remove := func(record.Version) Op { return Op{Delete: true, MustExist: true} }
	mirrored := func(record.Version) Op { return Op{IfVersion: new(record.Version), Mirrored: true} }
	const passes, fails, notFound = "passes", "fails", "not found"
	hidden, late := NotReadable.String(), NotArrived.String()
	for path, wants := range map[string][5]string{ // absent, latest, other, remove, mirrored
		"/closed/never":   {passes, passes, fails, notFound, passes},
		"/closed/removed": {passes, fails, fails, notFound, passes},
		"/closed/own":     {fails, passes, fails, passes, passes},
		"/closed/theirs":  {hidden, hidden, fails, hidden, passes},
		"/open/awaited":   {late, late, fails, late, fails},
		"/open/outdated":  {fails, late, fails, passes, fails},
	} {
		for i, condition := range []func(record.Version) Op{absent, latest, other, remove, mirrored} {
			_, b, versions := halfBlind(t)
			op := condition(versions[path])
			op.Path = path
			_, err := b.Write(t.Context(), []Op{op})
			got := fmt.Sprint(err)
			switch unknown, isUnknown := errors.AsType[*UnknownError](err); {
			case err == nil:
				got = passes
			case isUnknown:
				got = unknown.Reason.String()
			case errors.Is(err, ErrPrecondition):
				got = fails
			case errors.Is(err, ErrNotFound):
				got = notFound
			}
			if got != wants[i] {
				t.Errorf("%s, condition %d: %s, want %s", path, i, got, wants[i])
			}
			b.stop()
		}
	}
}

func TestMirrorIsToldOfAValueThatStaysAway(t *testing.T) {
	t.Parallel()
	n, b, _ := halfBlind(t)
	n.after(time.Minute, b)
	_, err := b.Write(t.Context(), []Op{{Path: "/open/awaited", IfVersion: new(record.Version), Mirrored: true}})
	if _, unknown := errors.AsType[*UnknownError](err); !unknown {
		t.Errorf("the write ends with %v", err)
	}
}

func TestUnknownModes(t *testing.T) {
	t.Parallel()
	_, b, versions := halfBlind(t)
	paths := append(slices.Sorted(maps.Keys(versions)), "/closed/never")
	modes, err := b.HeldModes(paths)
	var got []string
	for i, mode := range modes {
		if mode.State == filemode.Unknown {
			got = append(got, paths[i])
		}
	}
	if want := []string{"/closed/removed", "/closed/theirs", "/open/awaited", "/open/outdated"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

func TestHeldPartOfAWaitingWriteIsAGap(t *testing.T) {
	t.Parallel()
	_, a, b, _ := three(t, 1)
	a.write(Op{Path: "/p/x", Value: []byte("1")}, Op{Path: "/q/y", Value: []byte("2")})
	sent := a.published()[0]
	b.take(record.Parcel{Block: sent.Block, Entries: [][]byte{sent.Entries[0].Bytes}})
	if got := b.gaps(GapQuery{Prefixes: []string{"/p"}}); got != (Gaps{NotArrived: 1}) {
		t.Errorf("gaps %+v", got)
	}
	b.fetch(a)
	b.showReady()
	if got := b.gaps(GapQuery{Prefixes: []string{"/"}}); got != (Gaps{}) {
		t.Errorf("after it has arrived: gaps %+v", got)
	}
}

// A value that was given up stays unknown while a member that may have it is off.
func TestWaitForAValueEndsWhenAllMembersLackIt(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	a.put("/p/x", "value")
	b.takeBlocks(a)
	b.fetch(c)
	n.after(view.Horizon+time.Hour, b)
	if got := b.answer("/p/x"); b.Stats().Missing != 0 || got != NotArrived.String() {
		t.Fatalf("while its author is off: %s, and %d values are missing", got, b.Stats().Missing)
	}
	b.apply(n.policy(hosts, "b peer", "c peer", "* / rw"))
	if got := b.answer("/p/x"); got != "absent" || b.gaps(GapQuery{Prefixes: []string{"/p"}}) != (Gaps{}) {
		t.Errorf("when its author is no member: %s", got)
	}
}

// then returns what Changed says of each path: its value, "absent" or "unknown".
func (nd *node) then(at time.Time) map[string]string {
	nd.t.Helper()
	snap := nd.snapshot()
	defer snap.Close()
	paths := map[string]string{}
	err := snap.Changed("/", at, func(i Item) error {
		switch {
		case i.Size < 0:
			paths[i.Path] = "unknown"
		case i.Deleted:
			paths[i.Path] = "absent"
		default:
			paths[i.Path] = string(i.Value)
		}
		return nil
	})
	if err != nil {
		nd.t.Fatal(err)
	}
	return paths
}

func TestCompactedHistoryIsUnknown(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	n, a, b, late := three(t, 1)
	a.put("/replaced", "first")
	a.put("/deleted", "first")
	n.clock.advance(5 * day)
	at := a.AgentTime()
	n.clock.advance(5 * day)
	a.put("/replaced", "second")
	a.write(Op{Path: "/deleted", Delete: true})
	meet(a, b)
	n.clock.advance(10 * day)
	a.put("/new", "first")
	a.caughtUpNow()
	a.forgetsOld()
	a.compact()
	late.pull(a)
	want := map[string]string{"/replaced": "unknown", "/deleted": "unknown", "/new": "absent"}
	for _, nd := range []*node{a, late} {
		if got := nd.then(at); !maps.Equal(got, want) {
			t.Errorf("%s: %v, want %v", nd.name, got, want)
		}
	}
	want = map[string]string{"/replaced": "absent", "/new": "absent"}
	if got := late.then(at.Add(-100 * day)); !maps.Equal(got, want) {
		t.Errorf("before the first chain: %v, want %v", got, want)
	}
	if a.gaps(GapQuery{Prefixes: []string{"/"}, Since: at}).HistoryGone {
		t.Error("deletes of ten days count as forgotten")
	}
	n.clock.advance(deletesKept)
	a.caughtUpNow()
	a.compact()
	if !a.gaps(GapQuery{Prefixes: []string{"/"}, Since: at}).HistoryGone {
		t.Error("a delete is forgotten, and the list counts as complete")
	}
}

func TestThinnedHistoryIsUnknown(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	n.clock.advance(view.KeepEvery - time.Duration(a.AgentTime().UnixMilli()%view.KeepEvery.Milliseconds())*time.Millisecond)
	a.put("/busy", "first")
	at := a.AgentTime()
	for i := range 2 * view.KeepNewest {
		n.clock.advance(10 * time.Millisecond)
		a.put("/busy", fmt.Sprint(i))
	}
	a.caughtUpNow()
	a.compact()
	if got := a.then(at)["/busy"]; got != "unknown" {
		t.Errorf("the path was %s", got)
	}
}

func TestVersionsThatNoLongerCountAreUnknown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lines []string
		want  map[string]string
	}{
		"right removed": {[]string{"* peer", "a / rw"}, map[string]string{"/only": "unknown", "/above": "unknown", "/deleted": "absent"}},
		"revoked": {
			[]string{"* peer", "* / rw", "revoke " + record.KeyOf(testKey("b")).String()},
			map[string]string{"/only": "unknown", "/above": "of a", "/deleted": "absent"},
		},
	} {
		n, a, b, _ := three(t, 1)
		a.put("/above", "of a")
		meet(a, b)
		b.put("/above", "of b")
		b.put("/only", "of b")
		b.write(Op{Path: "/deleted", Delete: true})
		meet(a, b)
		n.clock.advance(time.Minute)
		at := a.AgentTime()
		n.clock.advance(time.Minute)
		for path := range c.want {
			a.put(path, "new")
		}
		a.apply(n.policy([]string{"a"}, c.lines...))
		if got := a.then(at); !maps.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestValueThatWouldExpireHasChanged(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.put("/p", "same")
	at := a.AgentTime()
	n.clock.advance(time.Minute)
	a.write(Op{Path: "/p", Value: []byte("same"), Expires: at.Add(time.Hour)})
	if got := a.then(at)["/p"]; got != "same" {
		t.Errorf("the path was %q", got)
	}
}
