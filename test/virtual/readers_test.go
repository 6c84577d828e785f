package virtual

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/test/member"
	"syncagent/test/wire"
)

// setRights replaces the rule by which all may do everything. Nothing runs yet.
func (f *fleet) setRights(lines string) {
	text := strings.Replace(string(acl.Unsigned(f.Policy)), "@hosts / rw\n", lines, 1)
	f.Policy = acl.Sign([]byte(text), f.ID, member.KeyOf("admin"))
}

// startInARow starts the agents so that each reaches only the one before and the one after it.
func (f *fleet) startInARow() {
	f.t.Helper()
	cut := map[wire.Link]bool{}
	for from := range f.agents {
		for to := range f.agents {
			cut[wire.Link{From: from, To: to}] = from-to > 1 || to-from > 1
		}
	}
	f.network.Set(cut, 0)
	f.bootstrap = func(place int) []*agent { return f.agents[max(0, place-1):place] }
	for _, a := range f.agents {
		a.start()
	}
	time.Sleep(patience)
}

// shows waits until the agent shows so many values.
func (a *agent) shows(values int, limit time.Duration) {
	a.t.Helper()
	took, left := within(limit, func() string {
		if s := a.Store.Stats(); int(s.Entries) != values || s.Missing > 0 {
			return fmt.Sprintf("%s shows %d of %d values and lacks %d, with %d peers", a.Name, s.Entries, values, s.Missing, a.Connected())
		}
		return ""
	})
	if left != "" {
		a.t.Fatalf("after %s: %s", took, left)
	}
	a.t.Logf("%s has the values after %s", a.Name, took)
}

// TestG1_ValuesPassMembersThatMayNotRead: only the ends of a row may read, and the hosts between them get nothing.
func TestG1_ValuesPassMembersThatMayNotRead(t *testing.T) {
	for _, hosts := range []int{3, 7} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(t, hosts, 10*time.Millisecond, 1)
			defer f.close()
			writer, reader := f.agents[0], f.agents[hosts-1]
			f.setRights("a0 / rw\n" + reader.Name + " / read\n")
			f.startInARow()
			writer.writeRandom(1, 3, 100)
			reader.shows(3, patience)
			writer.writeRandom(1, 1, 600_000)
			time.Sleep(patience)
			if reader.Store.Stats().ViewDigest != writer.Store.Stats().ViewDigest {
				t.Errorf("%d hosts: the large value has not come", hosts)
			}
			for _, between := range f.agents[1 : hosts-1] {
				between.shows(0, 0)
			}
		})
	}
}

// TestG1_ValueOutlivesItsAuthor: the author is off, and the only other holder is a reader behind a relay.
func TestG1_ValueOutlivesItsAuthor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 4, 10*time.Millisecond, 1)
		defer f.close()
		f.setRights("a0 / rw\na1 / read\na3 / read\n")
		f.startInARow()
		f.agents[3].stop()
		f.agents[0].writeRandom(1, 1, 100)
		f.agents[1].shows(1, patience)
		f.agents[0].stop()
		f.agents[3].start()
		f.agents[3].shows(1, patience)
	})
}

// TestG11_HolderBehindARelayComesBack: a reader that has waited in vain for long still gets the value soon.
func TestG11_HolderBehindARelayComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 3, 10*time.Millisecond, 1)
		defer f.close()
		writer, reader := f.agents[0], f.agents[2]
		f.setRights("a0 / rw\na2 / read\n")
		f.startInARow()
		reader.stop()
		writer.writeRandom(1, 1, 100)
		time.Sleep(time.Second)
		writer.stop()
		reader.start()
		time.Sleep(3 * time.Minute)
		writer.start()
		reader.shows(1, patience)
	})
}

// TestSlowLineBehindARelay: wherever the slow line is, the value takes little longer than the line needs to carry it once. That is
// longer than any limit for a stream, and the holder cannot see a slow line beyond its relay.
func TestSlowLineBehindARelay(t *testing.T) {
	for name, c := range map[string]struct{ hosts, slow, size int }{
		"at the holder":     {3, 0, 600_000},
		"at the reader":     {3, 2, 600_000},
		"behind two relays": {4, 3, 600_000},
		"a larger value":    {3, 2, 2_000_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, c.hosts, 300*time.Millisecond, 1)
				defer f.close()
				reader := f.agents[c.hosts-1]
				f.network.Slow = map[int]int{c.slow: slowLine}
				f.setRights("a0 / rw\n" + reader.Name + " / read\n")
				f.startInARow()
				plain := time.Duration(f.agents[0].writeRandom(1, 1, c.size)) * 8 * time.Second / slowLine
				reader.shows(1, plain*5/4)
			})
		})
	}
}

// TestG1_ReaderDialsTheHolder: hosts keep one connection each, and two readers are not connected until one waits for a value.
func TestG1_ReaderDialsTheHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 8, 10*time.Millisecond, 1)
		defer f.close()
		f.connections = 1
		f.bootstrap = func(int) []*agent { return f.agents[:1] }
		f.setRights("a1 /a1 rw\na2 /a1 read\na3 /a1 read\na4 /a1 read\na5 /a1 read\n")
		for _, a := range f.agents {
			a.start()
		}
		time.Sleep(patience)
		writer := f.agents[1]
		near := func(a *agent) bool {
			return slices.ContainsFunc(a.Node.Peers(), func(p p2p.PeerStatus) bool { return p.Connected && p.Peer == record.KeyOf(writer.Key) })
		}
		i := slices.IndexFunc(f.agents[2:6], func(a *agent) bool { return !near(a) })
		if i < 0 {
			t.Fatal("all readers are connected to the writer")
		}
		reader := f.agents[2+i]
		for _, a := range f.agents[2:6] {
			if a != reader {
				a.stop()
			}
		}
		if _, err := writer.Store.Write(context.Background(), []crdtstore.Op{{Path: "/a1/x", Value: []byte("v")}}); err != nil {
			t.Fatal(err)
		}
		reader.shows(1, patience)
		if !near(reader) {
			t.Error("the value came, but the reader has not dialled the writer")
		}
	})
}
