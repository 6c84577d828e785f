package crdtstore

import (
	"fmt"
	"sync/atomic"
	"testing"

	"syncagent/internal/record"
)

// TestPastHostsAreJudgedTogether: a new host gets the chains of many invited hosts from one peer, in the order in which they began. Each
// wrote a value after a restart. That must neither use up the peer's limit nor compile the policy for each host.
func TestPastHostsAreJudgedTogether(t *testing.T) {
	t.Parallel()
	const hosts = 300
	n := newTestNet(t, 1)
	o, disk := n.options("a"), newMemKV()
	var policies atomic.Int32
	o.kv, o.chunks, o.PeerOrigins, o.OnPolicy = disk, disk.chunks, hosts/10, func() { policies.Add(1) }
	a := n.run("a", o)
	a.apply(n.inviting(1))
	var parcels []record.Parcel
	begin, invitation := []record.Digest{n.genesisDigest()}, testKey("invitation")
	for i := range hosts {
		key := testKey(fmt.Sprint("host", i))
		self, at := record.KeyOf(key), record.HLCFromMilli(n.clock.wall)
		admission := (&record.Sighting{By: record.KeyOf(invitation), Host: self, At: at}).Write(n.id)
		admission.Sign(invitation, n.id)
		e := &record.Entry{Kind: record.KindPut, Path: fmt.Sprint("/from/", i), Value: []byte("1")}
		value := &record.Write{Author: self, HLC: at, Slots: []record.Slot{{Entry: e.ID(), Tags: n.id.Tags(e.Path)}}}
		parcels = append(parcels,
			record.Parcel{Block: n.forge(key, 1, 1, record.Digest{}, 2, begin, admission)},
			record.Parcel{Block: n.forge(key, 2, 1, record.Digest{}, 2, begin, value), Entries: [][]byte{e.Encode()}})
	}
	r, err := a.Ingest(t.Context(), record.KeyOf(testKey("b")), parcels)
	if err != nil || r.Invalid != nil || r.Delayed > 0 {
		t.Fatalf("%v, %+v", err, r)
	}
	if shown, compiled := a.Stats().Entries, policies.Load(); shown != hosts || compiled > hosts/10 {
		t.Errorf("%d of %d values are shown, after %d policies", shown, hosts, compiled)
	}
}
