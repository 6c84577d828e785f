package crdtstore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/test/aged"
	"syncagent/internal/test/testkit"
)

// These tests take a store across a threshold of age, and count the rows that it reads.

const week = 7 * day

// agedHost returns a host that was started some time ago.
func (n *testNet) agedHost(name string, age time.Duration) *aged.Host {
	return aged.NewHost(n.id, testKey(name), time.UnixMilli(n.clock.wall).Add(-age))
}

// takeAll gives a store the blocks of an aged host.
func (nd *node) takeAll(parcels []record.Parcel) {
	nd.t.Helper()
	r, err := nd.Ingest(nd.t.Context(), nd.self, parcels)
	if err != nil || r.Invalid != nil {
		nd.t.Fatal(err, r.Invalid)
	}
}

// elapse lets time pass, and waits until no timer is due.
func (nd *node) elapse(d time.Duration) {
	nd.t.Helper()
	nd.clock.advance(d)
	future := string(schema.TimerKey(nd.AgentTime().UnixMilli()+1, record.Tag{}))
	eventually(nd.t, "the end of all due timers", func() bool {
		nd.settle()
		nd.disk.mu.Lock()
		defer nd.disk.mu.Unlock()
		due := false
		nd.disk.rows.Ascend(memRow{key: []byte{'t'}}, func(r memRow) bool {
			due = string(r.key) < future
			return false
		})
		return !due
	})
}

// rowsRead returns how many rows the store reads while do runs.
func (nd *node) rowsRead(do func()) int {
	before := nd.disk.read.Load()
	do()
	return int(nd.disk.read.Load() - before)
}

// heldVersions counts the versions of a path whose entry or stub is here.
func (nd *node) heldVersions(path string) int {
	nd.t.Helper()
	snap := nd.snapshot()
	defer snap.Close()
	slots, err := snap.slots(nd.network.PathKey(path))
	if err != nil {
		nd.t.Fatal(err)
	}
	return len(slices.DeleteFunc(slots, func(s *view.Slot) bool { return !s.Has() }))
}

// agedReader returns a host that has received a week of some series, and their writer.
func agedReader(t *testing.T, series ...aged.Series) (*testNet, *node, *aged.Host) {
	n := newTestNet(t, 1)
	a, writer := n.startWithHistory("a", 0), n.agedHost("b", week)
	for _, s := range series {
		a.takeAll(writer.Publish(writer.Puts(s, a.AgentTime().Add(-week), a.AgentTime()), aged.Packed))
	}
	return n, a, writer
}

func TestAge_DayEightReadsABusyPathOnceAnHour(t *testing.T) {
	t.Parallel()
	const every = 4 * time.Minute
	const versions = int(week / every)
	for name, ttl := range map[string]time.Duration{"no TTL": 0, "renewed": 3 * every, "expires each time": every / 2, "long TTL": 30 * day} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := aged.Series{Path: "/busy", Value: "1", Every: every, TTL: ttl}
			_, a, writer := agedReader(t, s)
			oneHour := func() {
				for range time.Hour / every {
					a.takeAll(writer.Publish(writer.Puts(s, a.AgentTime(), a.AgentTime().Add(every)), aged.Single))
					a.elapse(every)
				}
			}
			oneHour()
			oneHour()
			if read := a.rowsRead(oneHour); read > 2*versions {
				t.Errorf("%d rows are read in an hour, for %d versions", read, versions)
			}
			if held := a.heldVersions(s.Path); held > versions+int(time.Hour/every)+1 {
				t.Errorf("%d versions are held, and a week has %d", held, versions)
			}
		})
	}
}

// An earlier release left a timer for each path and hour, and the host was off for a day.
func TestAge_MissedTimersReadEachPathOnceAndApart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const paths, versions = 4, int(week / time.Minute)
	var series []aged.Series
	for i := range paths {
		series = append(series, aged.Series{Path: fmt.Sprint("/busy/", i), Value: "1", Every: time.Minute})
	}
	n, a, _ := agedReader(t, series...)
	now := a.AgentTime()
	a.write(Op{Path: "/expires", Value: []byte("1"), Expires: now.Add(day)})
	a.stop()
	timers := disk.NewRows()
	for at := now.Truncate(time.Hour); at.Before(now.Add(week)); at = at.Add(time.Hour) {
		for _, s := range series {
			timers.Set(schema.TimerKey(at.UnixMilli(), n.id.PathKey(s.Path)), nil)
		}
	}
	if err := a.disk.Commit(timers); err != nil {
		t.Fatal(err)
	}
	n.clock.advance(day)
	o := n.options("a")
	o.kv, o.chunks, o.Clock = a.disk, a.disk.chunks, a.clock
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	a.Store = s
	total := 0
	for turn := 0; s.loop.Due(); turn++ {
		read := a.rowsRead(func() { err = s.loop.Step() })
		total += read
		if err != nil || read > 2*versions || total > 2*paths*versions {
			t.Fatalf("turn %d reads %d rows, and all so far %d: %v", turn, read, total, err)
		}
		if turn > 0 && s.Stats().Entries != paths {
			t.Errorf("in turn %d, an expiry still waits for the history", turn)
		}
	}
	for _, one := range series {
		if held := a.heldVersions(one.Path); held > versions*6/7+60 {
			t.Errorf("%s holds %d versions", one.Path, held)
		}
	}
}

func TestAge_PutWithoutTheRightToReadLoadsNoHistory(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, earlier := n.start("a", nil), n.agedHost("a", day)
	a.apply(n.policy(hosts, "* peer", "a / write", "b / read"))
	s := aged.Series{Path: "/busy", Value: "1", Every: time.Minute}
	a.takeAll(earlier.Publish(earlier.Puts(s, a.AgentTime().Add(-day), a.AgentTime()), aged.Packed))
	if read := a.rowsRead(func() { a.put(s.Path, "2") }); read > 100 {
		t.Errorf("a put reads %d rows", read)
	}
}

func TestAge_ExpiredRenewalsLeaveNoRows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rights      string
		segmentFrom int
	}{"in rows": {"rw", 1 << 20}, "in segments": {"rw", 1}, "the writer may not read": {"write", 1 << 20}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTestNet(t, 1)
			policy := n.policy(hosts, "* peer", "a / "+c.rights, "b / read")
			start := func(name string) *node {
				o, kv := n.options(name), newMemKV()
				o.kv, o.chunks, o.sizes.SegmentFrom = kv, kv.chunks, c.segmentFrom
				nd := n.run(name, o)
				nd.apply(policy)
				return nd
			}
			a, b := start("a"), start("b")
			for i := range 100 {
				a.write(Op{Path: "/backend", Value: fmt.Appendf(nil, "token %d.", i), Expires: a.AgentTime().Add(time.Minute)})
				b.pull(a)
				n.clock.advance(20 * time.Second)
			}
			a.caughtUpNow()
			if !a.CompactToLeave(t.Context()) || a.CompactToLeave(t.Context()) {
				t.Error("the first leave has to compact, and the second must not")
			}
			b.elapse(2 * time.Hour)
			const kept = 1 + view.KeepNewest + 1
			if held := b.heldVersions("/backend"); held != kept {
				t.Errorf("the reader holds %d versions", held)
			}
			b.pull(a)
			b.compact()
			if rows := b.rowsOfKind('s'); rows > kept+2 {
				t.Errorf("the reader has %d slots", rows)
			}
			b.chunksMaintained()
			if b.disk.has([]byte("token 0.")) || b.disk.has([]byte("token 1.")) {
				t.Error("the beginning of the run has kept its value")
			}
		})
	}
}

func TestAge_JoinReadsRowsInProportionToTheHeartbeats(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const fleet = 4
	join := func(age time.Duration) int {
		n := newTestNet(t, 1)
		a := n.start("a", nil)
		a.apply(n.inviting(fleet))
		var chains [][]record.Parcel
		for i := range fleet {
			name := fmt.Sprint("web", i)
			h := n.agedHost(name, age)
			chains = append(chains, h.Publish(h.Invited(testKey("invitation"), name, a.AgentTime().Add(-age), a.AgentTime()), 10))
		}
		read := a.rowsRead(func() {
			for height := range chains[0] { // the order of a sync
				for _, blocks := range chains {
					a.takeAll(blocks[height : height+1])
					a.elapse(0)
				}
			}
		})
		a.judgeAdmissions()
		if p := a.Policy(); len(p.Guests()) != fleet || len(p.Absent()) != 0 {
			t.Errorf("after %s: %+v", age, p.Guests())
		}
		return read
	}
	if quarter, year := join(91*day), join(364*day); year > 6*quarter {
		t.Errorf("%d rows are read after three months, and %d after a year", quarter, year)
	}
}

// Deleted values leave the history after a week, and their deletes are forgotten after 90 days.
func TestAge_OldDeletesCostTheirRowsOnce(t *testing.T) {
	t.Parallel()
	const paths = 600
	a := newTestNet(t, 1).startWithHistory("a", 0)
	for _, deleted := range []bool{false, true} {
		ops := make([]Op, paths)
		for i := range ops {
			ops[i] = Op{Path: fmt.Sprint("/v/", i), Delete: deleted}
		}
		if _, err := a.Write(t.Context(), ops); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct {
		after time.Duration
		slots int
	}{{6 * day, 2 * paths}, {2 * day, paths}, {deletesKept, 0}} {
		crossing := a.rowsRead(func() {
			a.elapse(step.after)
			a.caughtUpNow()
			a.compact()
		})
		resting := a.rowsRead(func() { a.elapse(time.Hour) })
		if slots := a.rowsOfKind('s'); crossing > 40*paths || resting > paths/10 || slots != step.slots {
			t.Errorf("after %s: %d rows are read, %d in the next hour, and %d slots are left", step.after, crossing, resting, slots)
		}
	}
}

// Hosts that were upgraded on different days take different versions for the first of a run.
func TestAge_ReaderFollowsTheWritersFirstRenewal(t *testing.T) {
	t.Parallel()
	s := aged.Series{Path: "/backend", Value: "1", Every: time.Hour, TTL: 3 * time.Hour}
	_, a, writer := agedReader(t, s)
	now := a.AgentTime()
	a.compact()
	all := writer.Puts(s, now.Add(-week), now)
	needed := slices.Concat(all[24:25], all[len(all)-1-view.KeepNewest:])
	a.takeAll(writer.Compact(now, needed))
	a.compact()
	if rows := a.rowsOfKind('s'); rows != len(needed) {
		t.Errorf("%d slots are left, and the writer repeats %d", rows, len(needed))
	}
	if got := a.then(now.Add(-day))[s.Path]; got != "absent" {
		t.Errorf("an expired renewal is %s", got)
	}
}

func TestAge_CompactionOfAnInvitedHostReadsNoOtherChain(t *testing.T) {
	t.Parallel()
	const blocks = 300
	n := newTestNet(t, 1)
	a, busy, invited := n.start("a", nil), n.agedHost("b", day), n.agedHost("web", day)
	a.apply(n.inviting(1))
	now := a.AgentTime()
	a.takeAll(busy.Publish(busy.Puts(aged.Series{Path: "/busy", Every: day / blocks}, now.Add(-day), now), aged.Single))
	sightings := invited.Invited(testKey("invitation"), "web", now.Add(-day), now)
	a.takeAll(invited.Publish(sightings, aged.Single))
	a.judgeAdmissions()
	read := a.rowsRead(func() {
		a.takeAll(invited.Compact(now, sightings))
		if _, err := a.compactor.Compact(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	})
	if read > 2*blocks { // measuring passes each slot once, and a block has two rows
		t.Errorf("%d rows are read", read)
	}
}

func TestAge_DroppingRenewalsReadsEachOnce(t *testing.T) {
	t.Parallel()
	s := aged.Series{Path: "/backend", Value: "1", Every: 4 * time.Minute, TTL: 12 * time.Minute}
	_, a, writer := agedReader(t, s)
	read := a.rowsRead(func() { a.elapse(time.Hour) })
	if versions := int(week / s.Every); read > versions*3/2 {
		t.Errorf("%d rows are read for %d versions", read, versions)
	}
	for range 3 * view.KeepNewest { // these are shown, so each gets a row r
		a.takeAll(writer.Publish(writer.Puts(s, a.AgentTime(), a.AgentTime().Add(s.Every)), aged.Single))
		a.elapse(s.Every)
	}
	a.elapse(2 * time.Hour)
	if rows, held := a.rowsOfKind('r'), a.heldVersions(s.Path); rows > held || held > view.KeepNewest+2 {
		t.Errorf("%d versions are held, and %d rows say when one was hidden", held, rows)
	}
}
