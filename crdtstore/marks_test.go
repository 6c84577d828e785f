package crdtstore

import (
	"testing"
	"time"

	"syncagent/internal/record"
)

const day = 24 * time.Hour

// signedBy returns the first block of a new chain of a host, with one write.
func (n *testNet) signedBy(name string, incarnation uint64, hlc record.HLC, slot record.Slot) []byte {
	w := &record.Write{Author: record.KeyOf(testKey(name)), HLC: hlc, Slots: []record.Slot{slot}}
	return n.forge(testKey(name), incarnation, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w)
}

func (nd *node) takeBlock(from record.PublicKey, p record.Parcel) {
	nd.t.Helper()
	if res, err := nd.Ingest(nd.t.Context(), from, []record.Parcel{p}); err != nil || res.New != 1 {
		nd.t.Fatalf("%+v, %v", res, err)
	}
	nd.settle()
}

// A revocation voids everything that the key wrote. So its marks must not take away the versions that the policy keeps.
func TestHuntMarksOfARevokedKey(t *testing.T) {
	n, a, b, c := three(t, 1)
	kept := c.put("/certs/key", "good")
	meet(a, b, c)
	own, _ := c.loop.Own()
	a.takeBlock(c.self, record.Parcel{Block: n.signedBy("c", 7, record.HLCFromMilli(n.clock.wall+1), record.Mark{Incarnation: own.Incarnation, Seq: 1}.Slot(n.id))})
	p := n.policy([]string{"a", "b"}, "group @hosts a b", "@hosts peer", "@hosts / rw", "revoke "+c.self.String(), "keep "+kept.String())
	a.apply(p)
	if got := a.get("/certs/key"); got != "good" {
		t.Fatalf("not kept: %q", got)
	}
	n.clock.advance(8 * 24 * time.Hour)
	a.caughtUpNow()
	a.compact()
	if got := a.get("/certs/key"); got != "good" {
		t.Errorf("eight days after the revocation the kept version is %q; alarms %v", got, a.alarms)
	}
}

// A machine is set back to a snapshot with its memory, after it compacted. It writes before it meets another host.
func TestHuntWriteIntoAChainThatIsReplaced(t *testing.T) {
	n, a, b, _ := three(t, 1)
	a.put("/before", "v")
	meet(a, b)
	own, _ := a.loop.Own()
	b.takeBlock(a.self, record.Parcel{Block: n.signedBy("a", 7, record.HLCFromMilli(n.clock.wall+1), record.Mark{Incarnation: own.Incarnation, Seq: 50}.Slot(n.id))})
	a.put("/after", "acknowledged")
	meet(a, b)
	first := b.get("/after")
	n.clock.advance(8 * 24 * time.Hour)
	a.caughtUpNow()
	a.compact()
	meet(a, b)
	if first != "acknowledged" || a.get("/after") != "acknowledged" {
		t.Errorf("b shows %q; eight days later a shows %q; alarms of a %v", first, a.get("/after"), a.alarms)
	}
}

// TestReplacedOwnWriteIsRepeatedAfterARestart: the machine that was set back starts again before it learns of the mark.
func TestReplacedOwnWriteIsRepeatedAfterARestart(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/after", "acknowledged")
	own, _ := a.loop.Own()
	b.takeBlock(a.self, record.Parcel{Block: n.signedBy("a", 7, record.HLCFromMilli(n.clock.wall), record.Mark{Incarnation: own.Incarnation, Seq: 50}.Slot(n.id))})
	a.stop()
	a = n.start("a", a.disk)
	n.compactAfter(day, a, b)
	n.compactAfter(8*day, a, b)
	if a.get("/after") != "acknowledged" || b.get("/after") != "acknowledged" {
		t.Errorf("a shows %s, b %s", a.get("/after"), b.get("/after"))
	}
}

// TestMarkFromTheFutureTakesNothingAway: an earlier release compacts although its clock is a year ahead.
func TestMarkFromTheFutureTakesNothingAway(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/cert", "valid")
	b.pull(a)
	own, _ := a.loop.Own()
	ahead := record.HLCFromMilli(n.clock.wall + (365 * day).Milliseconds())
	b.takeBlock(a.self, record.Parcel{Block: n.signedBy("a", 7, ahead, record.Mark{Incarnation: own.Incarnation, Seq: 1}.Slot(n.id))})
	n.compactAfter(8*day, b)
	if got := b.get("/cert"); got != "valid" {
		t.Errorf("b shows %s", got)
	}
}
