package crdtstore

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// wantHeld looks at the row, since a read also hides what is held and not allowed.
func (nd *node) wantHeld(want bool, path string, v record.Version) {
	nd.t.Helper()
	nd.forgetsOld()
	rows := nd.kv.View()
	defer rows.Close()
	s, err := schema.ReadSlot(rows, nd.network.PathKey(path), v)
	if held := s != nil && s.Holds(); err != nil || held != want {
		nd.t.Errorf("%s at %s: held %t, want %t; %v", path, v, held, want, err)
	}
}

func TestKeptVersionOutlastsTheHistoryAndItsBlock(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	large := strings.Repeat("x", 2*record.ChunkSize)
	good := a.putLarge("/site", large)
	deleted, other := a.put("/deleted", "good"), a.put("/other", "good")
	meet(a, b, c)
	b.fetchChunks(a)
	eventually(t, "the large value", func() bool { return b.get("/site") == large })
	b.Keep(map[record.Version]string{good: "/site", deleted: "/deleted"}, nil)
	bad := a.put("/site", "bad")
	a.deletePath("/deleted")
	a.deletePath("/other")
	meet(a, b, c)
	between := a.AgentTime().Add(time.Hour)
	n.clock.advance(2 * time.Hour)
	a.put("/site", "worse")
	meet(a, b, c)
	if end, err := b.HistoryEnds("/site", good); err != nil || !end.Equal(bad.HLC.Time().Add(7*day)) {
		t.Errorf("the history ends at %s, %v", end, err)
	}
	n.clock.advance(30 * day)
	for _, nd := range []*node{a, b} {
		nd.forgetsOld()
		meet(a, b)
		nd.caughtUpNow()
		nd.compact()
	}
	b.wantHeld(true, "/deleted", deleted)
	b.wantHeld(false, "/other", other)
	snap := b.snapshot()
	item, _ := snap.Version("/site", good)
	if got, err := b.content(&item); got != large {
		t.Errorf("the large value has %d bytes, %v", len(got), err)
	}
	snap.Close()
	if got := b.then(between)["/site"]; got != "unknown" {
		t.Errorf("the time of a version that is gone shows %.20q", got)
	}
	b.Keep(nil, nil)
	b.wantHeld(false, "/site", good)
	b.wantHeld(false, "/deleted", deleted)
}

func TestKeptMomentHasOneStateOfItsPrefix(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"/", "/app", "/app/site", "/ap"} {
		n, a, _, _ := three(t, 1)
		var versions []record.Version
		for i := range 4 {
			versions = append(versions, a.put("/app/site", fmt.Sprint(i)))
			n.clock.advance(time.Hour)
		}
		a.Keep(nil, map[string][]time.Time{prefix: {versions[1].HLC.Time().Add(time.Hour / 2)}})
		n.clock.advance(8 * day)
		for i, v := range versions[:3] {
			a.wantHeld(i == 1 && prefix != "/ap", "/app/site", v)
		}
		a.Keep(nil, nil)
		a.wantHeld(false, "/app/site", versions[1])
	}
}

func TestKeptVersionIsStillErased(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"expiry", "revocation", "lost right", "a run that does not keep it"} {
		t.Run(by, func(t *testing.T) {
			n, a, b, c := three(t, 1)
			secret := c.write(Op{Path: "/secret", Value: []byte("old"), Expires: c.AgentTime().Add(30 * day)})
			meet(a, b, c)
			b.put("/secret", "new")
			meet(a, b, c)
			a.Keep(map[record.Version]string{secret: "/secret"}, nil)
			n.clock.advance(8 * day)
			a.wantHeld(true, "/secret", secret)
			switch by {
			case "expiry":
				n.clock.advance(23 * day)
			case "revocation":
				a.apply(n.without(c))
				n.clock.advance(8 * day)
			case "lost right":
				a.apply(n.policy(hosts, "a peer", "b peer", "b / rw", "c / rw"))
			default:
				a.stop()
				n.clock.advance(2 * time.Hour)
				a = n.start("a", a.disk)
			}
			a.wantHeld(false, "/secret", secret)
		})
	}
}
