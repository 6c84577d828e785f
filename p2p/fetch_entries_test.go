package p2p

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/flow"
)

func TestG7_EntryGoesOnlyToWhoMayRead(t *testing.T) {
	ka, kb, kc := testKey(t), testKey(t), testKey(t)
	keys := []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kc)}
	policy := &fakePolicy{Number: 1, Keys: keys, Private: map[string][]record.PublicKey{"/secret": keys[:2]}}
	ra := newFake(ka, policy)
	ra.put([]byte("old"), "/secret/old", "/open/old") // will go by sync
	a := start(t, "a", ra, Options{})
	b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	c := start(t, "c", newFake(kc, policy), Options{Bootstrap: a.node.Addrs()})
	for _, h := range []*agent{a, b, c} {
		eventually(t, func() bool { return connectedPeers(h) == 2 }, "%s connects", h.name)
	}
	eventually(t, equal(a, b, c), "sync")
	a.publish([]byte("fresh"), "/secret/fresh", "/open/fresh")                  // pushed and gossiped
	a.publish(bytes.Repeat([]byte("large"), 5000), "/secret/large")             // pushed
	a.publish(bytes.Repeat([]byte("larger"), 20<<10), "/open/l", "/secret/big") // too large for the topic
	eventually(t, equal(a, b, c), "blocks go to all")
	eventually(t, func() bool { return b.holds("/secret") == 4 && b.holds("/open") == 3 && c.holds("/open") == 3 }, "entries go to those who may read")
	if got := c.holds("/secret"); got != 0 {
		t.Errorf("c holds %d entries that it may not read", got)
	}
	f := sneak(t, c, a, protoEntry)
	var wants []record.Want
	a.mu.Lock()
	for _, w := range a.slots {
		wants = append(wants, w)
	}
	a.mu.Unlock()
	if err := f.Write(codec.FrameWants, codec.EncodeWants(wants)); err != nil {
		t.Fatal(err)
	}
	denied, here := 0, 0
	for denied+here < len(wants) {
		_, payload, err := f.Read(time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := codec.Decompress(payload)
		if err != nil {
			t.Fatal(err)
		}
		answers, err := codec.ParseAnswers(raw)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range answers {
			switch x.Status {
			case record.Denied:
				denied++
			case record.Here:
				here++
			}
		}
	}
	if denied != 4 || here != 3 {
		t.Errorf("%d denied and %d here, want 4 and 3", denied, here)
	}
}

func TestWantsAreFetched(t *testing.T) {
	a, b := pair(t, nil)
	a.node.Pause()
	eventually(t, func() bool { return connectedPeers(b) == 0 }, "apart")
	for i := range 40 {
		a.put(bytes.Repeat([]byte{byte(i)}, 100<<10), fmt.Sprintf("/large/%d", i)) // the fake's sync leaves these out
	}
	a.node.Resume()
	eventually(t, equal(a, b), "blocks")
	eventually(t, func() bool { return b.holds("/large") == 40 }, "entries")
}

// askedReplica signals each call of Wants.
type askedReplica struct {
	*fakeReplica
	asked chan struct{}
}

func (r askedReplica) Wants(peer record.PublicKey, limit int) []record.Want {
	r.asked <- struct{}{}
	return r.fakeReplica.Wants(peer, limit)
}

func TestNotificationDuringBackOffIsNotLost(t *testing.T) {
	r := askedReplica{newFake(testKey(t), nil), make(chan struct{}, 1)}
	fe := &fetcher{replica: r, syncs: new(flow.Lane)}
	s := &session{fetchSignal: pause.NewSignal()}
	s.fetchRetry.after = time.Now().Add(50 * time.Millisecond)
	s.fetchSignal.Notify()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go fe.entryLoop(ctx, s)
	select {
	case <-r.asked:
	case <-time.After(time.Minute):
		t.Error("the peer is never asked")
	}
	if time.Now().Before(s.fetchRetry.after) {
		t.Error("the peer is asked within its back-off")
	}
}
