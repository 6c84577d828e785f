package p2p

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

func TestPublishNeverBlocks(t *testing.T) {
	n, err := New(Options{Key: testKey(t), Network: testNetwork})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	r := newFake(testKey(t), nil)
	o := r.put(make([]byte, 100<<10), "/x")
	for range 2 * maxOutbox { // nobody takes them: Run is not called
		n.Publish(o)
	}
	if queue := n.broadcaster.outbox.take(); len(queue) == 0 || len(queue)*len(o.Entries[0].Bytes) > maxOutboxBytes || len(queue) > maxOutbox {
		t.Errorf("%d blocks wait", len(queue))
	}
}

func TestPaceWidensWithPublishers(t *testing.T) {
	br := &broadcaster{connections: defaultConnections, sessions: tableOf()}
	connect := func(all int) {
		for i := range all {
			br.sessions.add(&session{id: peer.ID(rune(i)), role: member})
		}
	}
	publish := func(at time.Time) {
		for i := range 19 {
			br.sessions.of(peer.ID(rune(i))).lastFresh = at
		}
	}
	all := &fakePolicy{Keys: make([]record.PublicKey, defaultConnections)}
	connect(30)
	if got := br.pace(all); got != paceMost {
		t.Errorf("alone: %v", got)
	}
	publish(time.Now().Add(time.Hour))
	if got := br.pace(all); got != paceTotal/20 {
		t.Errorf("one of 20: %v", got)
	}
	publish(time.Now().Add(-time.Hour))
	if got := br.pace(all); got != paceMost {
		t.Errorf("alone again: %v", got)
	}
	all = &fakePolicy{Keys: make([]record.PublicKey, 2*defaultConnections)}
	connect(defaultConnections)
	publish(time.Now().Add(time.Hour))
	if got := br.pace(all); got != paceTotal/39 {
		t.Errorf("one of 20 in the connected half of a network: %v", got)
	}
}

// A busy writer's blocks share messages, and none waits for longer than the time between two messages.
func TestBusyWriterIsPacedButNotDelayedTwice(t *testing.T) {
	virtual(t, func(t *testing.T) {
		const (
			blocks  = 400
			apart   = time.Millisecond
			latency = time.Millisecond // of the simulated line
			behind  = int((time.Second/paceMost + latency) / apart)
		)
		hs := cluster(t, 2)
		writer, reader := hs[0], hs[1]
		time.Sleep(5 * time.Second) // gossip has found the peer
		before, ingests := reader.blockCount(), reader.ingestCount()
		for written := 1; written <= blocks; written++ {
			writer.publish([]byte("v"), "/busy")
			time.Sleep(apart)
			synctest.Wait()
			if lacks := before + written - reader.blockCount(); lacks > behind {
				t.Fatalf("after %d blocks the reader lacks %d, want at most %d", written, lacks, behind)
			}
		}
		most := paceBurst + int(blocks*apart*paceMost/time.Second) + 1
		if got := reader.ingestCount() - ingests; got > most {
			t.Errorf("%d blocks came in %d deliveries, want at most %d", blocks, got, most)
		}
	})
}

func TestSplitKeepsMessagesWithinTheLimit(t *testing.T) {
	r := newFake(testKey(t), nil)
	policy := &fakePolicy{Private: map[string][]record.PublicKey{"/secret": {r.self}}}
	paths := []string{"/a", "/secret/x", "/b", "/c", "/d", "/e", "/f", "/g", "/h", "/i", "/j", "/k", "/l"}
	o := r.put(make([]byte, 60<<10), paths...)
	public, private := split(o, policy)
	if len(public)+len(private) != len(paths) || len(public) < 8 || len(private) < 2 {
		t.Errorf("%d public and %d private of %d", len(public), len(private), len(paths))
	}
	queue := []record.Outgoing{o, r.put(make([]byte, codec.MaxGossipEntry), "/too/large"), r.put(nil, "/small"), r.put(nil, "/small/2")}
	blocks := 0
	for _, m := range pack(queue, policy) {
		g, err := codec.ParseGossip(m)
		if err != nil {
			t.Fatal(err)
		}
		blocks += len(g.Blocks)
		for _, p := range g.Parcels {
			for _, raw := range p.Entries {
				if e, err := record.ParseEntry(raw); err != nil || e.Path == "/secret/x" || e.Path == "/too/large" {
					t.Errorf("entry %v on the topic, %v", e, err)
				}
			}
		}
	}
	if blocks != len(queue) {
		t.Errorf("%d blocks in messages, want %d", blocks, len(queue))
	}
}

// TestNothingIsPublishedToNobody: an agent without connected members publishes nothing, because gossip would hold it for seconds,
// up to 20 MB a second.
func TestNothingIsPublishedToNobody(t *testing.T) {
	r := newFake(testKey(t), &fakePolicy{Number: 1})
	n, err := New(Options{Key: r.key, Network: testNetwork})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	n.replica.Replica = r
	_, topic, err := n.broadcaster.joinTopic(t.Context(), n.host)
	if err != nil {
		t.Fatal(err)
	}
	sub, err := topic.Subscribe()
	if err != nil {
		t.Fatal(err)
	}
	go n.broadcaster.run(t.Context(), topic, n.reconcile)
	for range 2 { // when the second was taken the first is done with
		n.Publish(r.put([]byte("v"), "/alone"))
		eventually(t, func() bool {
			n.broadcaster.outbox.mu.Lock()
			defer n.broadcaster.outbox.mu.Unlock()
			return len(n.broadcaster.outbox.items) == 0
		}, "the publisher takes it")
	}
	if err := topic.Publish(t.Context(), []byte("by the test itself")); err != nil {
		t.Fatal(err)
	}
	m, err := sub.Next(t.Context()) // an agent hears what it publishes
	if err != nil || string(m.Data) != "by the test itself" {
		t.Errorf("it published %q, %v", m.Data, err)
	}
}
