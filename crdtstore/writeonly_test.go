package crdtstore

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// These tests are about a host that has written a value and may not read it.

const writtenSecret = "the-password-4711"

// dropBox starts a, which may do everything, and b, which may write /secrets. c has the given rule.
func dropBox(t *testing.T, rule string) (n *testNet, a, b *node) {
	n = newTestNet(t, 1)
	a, b = n.start("a", nil), n.start("b", nil)
	p := n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "b /secrets write", rule)
	a.apply(p)
	b.apply(p)
	return n, a, b
}

// putSecret writes the secret, padded to a size, and checks that the disk has it.
func (nd *node) putSecret(size int, expires time.Time) record.Version {
	nd.t.Helper()
	op := Op{Path: "/secrets/db", Value: []byte(writtenSecret + strings.Repeat("x", size)), Expires: expires}
	if len(op.Value) > record.MaxInlineValue {
		op.Upload, op.Value = nd.upload(op.Path, string(op.Value)), nil
		defer op.Upload.Close()
	}
	v, err := nd.Write(nd.t.Context(), []Op{op})
	if err != nil || !nd.hasSecret() {
		nd.t.Fatalf("the secret is not on the disk: %v", err)
	}
	return v
}

// hasSecret reports whether the secret is on the disk, once everything that is due has been done.
func (nd *node) hasSecret() bool {
	nd.t.Helper()
	nd.forgetsOld()
	nd.chunksMaintained()
	return nd.disk.has([]byte(writtenSecret))
}

// leaveLikeEarlierRelease stops a node and removes its timers. It adds the slots of writes without judging their paths.
func (nd *node) leaveLikeEarlierRelease(slots ...*view.Slot) {
	nd.t.Helper()
	nd.stop()
	rows := disk.NewRows()
	for _, s := range slots {
		rows.Set(schema.SlotKey(s.PathKey(), s.Version), s.Encode())
	}
	v := nd.disk.View()
	defer v.Close()
	if err := v.Scan([]byte{'t'}, nil, false, func(k, _ []byte) (bool, error) { rows.Delete(k); return true, nil }); err != nil {
		nd.t.Fatal(err)
	}
	if err := nd.disk.Commit(rows); err != nil {
		nd.t.Fatal(err)
	}
}

func TestWriteOnlyHostDropsItsValueWhenTheHistoryEnds(t *testing.T) {
	t.Parallel()
	for place, size := range map[string]int{"row": 0, "segment": 100 << 10, "chunks": 300 << 10} {
		for _, end := range []string{"replaced", "replaced after a restart", "deleted", "expired", "replaced earlier", "expired earlier"} {
			t.Run(place+"/"+end, func(t *testing.T) {
				t.Parallel()
				n, a, b := dropBox(t, "")
				var expires time.Time
				if strings.HasPrefix(end, "expired") {
					expires = b.AgentTime().Add(7 * day)
				}
				v := b.putSecret(size, expires)
				a.pull(b)
				a.fetchChunks(b)
				switch end {
				case "replaced after a restart":
					b.stop()
					b = n.start("b", b.disk)
					a.put("/secrets/db", "next")
				case "replaced":
					a.put("/secrets/db", "next")
				case "deleted":
					if _, err := a.Write(t.Context(), []Op{{Path: "/secrets/db", Delete: true}}); err != nil {
						t.Fatal(err)
					}
				case "replaced earlier":
					b.leaveLikeEarlierRelease(&view.Slot{Version: record.Version{HLC: v.HLC + 1}, Author: a.self, Tags: n.id.Tags("/secrets/db")})
					b = n.start("b", b.disk)
				case "expired earlier":
					b.leaveLikeEarlierRelease()
					b = n.start("b", b.disk)
				}
				b.pull(a)
				n.clock.advance(6 * day)
				if !b.hasSecret() {
					t.Fatal("the value is gone too early")
				}
				n.clock.advance(2 * day)
				if b.hasSecret() {
					t.Error("the value is still on the disk")
				}
			})
		}
	}
}

// The host could read the newer value, and keeps it hidden for a while.
func TestNarrowedHostDropsItsValueBelowAWithdrawnOne(t *testing.T) {
	t.Parallel()
	n, a, b := dropBox(t, "b /secrets read")
	b.putSecret(0, time.Time{})
	a.pull(b)
	a.put("/secrets/db", "next")
	b.pull(a)
	n.clock.advance(2 * day)
	b.apply(n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "b /secrets write"))
	n.clock.advance(6 * day)
	if b.hasSecret() {
		t.Error("the value is still on the disk")
	}
}

// The writer may have the last copy. Its chain also repeats the write only while it holds the value.
func TestWriteOnlyHostKeepsItsValueWhileItMayCount(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		rule   string
		prefix string // whose tag the slot of c has above the path key
		after  time.Duration
	}{
		{"the other write is not allowed", "c /other rw", "/secrets", 30 * day},
		{"the other write has forged tags", "c /other rw", "/other", 30 * day},
		{"the other write is backdated", "c /secrets rw", "/secrets", 6 * day},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n, a, b := dropBox(t, c.rule)
			v := b.putSecret(0, time.Time{})
			n.clock.advance(30 * day)
			slot := record.Slot{Tags: []record.Tag{n.id.TagOf(c.prefix), n.id.PathKey("/secrets/db")}}
			b.takeBlock(a.self, record.Parcel{Block: n.signedBy("c", 7, v.HLC+1, slot)})
			b.stop()
			n.clock.advance(c.after)
			if b = n.start("b", b.disk); !b.hasSecret() {
				t.Error("the value is gone")
			}
		})
	}
}

func TestWriteOnlyHostJudgesItsPathOnlyForTheFirstNewerWrite(t *testing.T) {
	t.Parallel()
	n, a, b := dropBox(t, "")
	b.putSecret(0, time.Time{})
	a.pull(b)
	a.put("/secrets/db", "next")
	a.put("/secrets/other", "first")
	b.pull(a)
	b.stop()
	var scans atomic.Int64
	b.disk.onScan = func(prefix, _ []byte) {
		if len(prefix) == 1+len(record.Tag{}) && prefix[0] == 's' {
			scans.Add(1)
		}
	}
	b = n.start("b", b.disk)
	b.forgetsOld()
	scans.Store(0)
	a.put("/secrets/db", "third")
	a.put("/secrets/other", "second")
	b.pull(a)
	if scans.Load() != 0 {
		t.Errorf("%d paths were loaded", scans.Load())
	}
}
