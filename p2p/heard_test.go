package p2p

import (
	"testing"
	"time"

	"syncagent/internal/record"
)

func TestMemberIsHeardOnlyByAnAnswer(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		a, b := pair(t, nil)
		heard := func() time.Time { return a.node.Heard()[b.self] }
		time.Sleep(time.Second)
		since := time.Now()
		time.Sleep(time.Minute)
		if heard().After(since) {
			t.Fatal("it counts as heard by digests that nobody asked for")
		}
		b.put([]byte("v"), "/x")         // no gossip brings it
		time.Sleep(2 * time.Millisecond) // virtual time: a sync may have begun in the instant of the put, and before it
		since = time.Now()
		a.node.Hear(record.PublicKey{1}) // no member
		a.node.Hear(b.self)
		for !heard().After(since.Add(-time.Millisecond)) {
			if time.Since(since) > maxQuietWait {
				t.Fatal("it is not heard")
			}
			time.Sleep(time.Millisecond)
		}
		if a.BlockDigest() != b.BlockDigest() {
			t.Error("it counts as heard before its blocks are here")
		}
		since = time.Now()
		a.node.Hear(b.self)
		time.Sleep(100 * time.Millisecond)
		if heard().Before(since) {
			t.Error("a member with the same blocks is not heard within a round trip")
		}
	})
}
