package crdtstore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
	"syncagent/internal/aged"
	"syncagent/internal/testslow"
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
	testslow.Mark(t)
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
