package crdtstore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
)

// expectIncoming compares the large values below /site, while the node is connected to one other, which may be nil.
func (nd *node) expectIncoming(when string, peer *node, want ...Incoming) {
	nd.t.Helper()
	got, err := nd.Incoming("/site", func(k record.PublicKey) bool { return peer != nil && k == peer.self })
	if err != nil || !slices.Equal(got, want) {
		nd.t.Errorf("%s: %+v, %v; want %+v", when, got, err, want)
	}
}

func TestIncomingFollowsALargeValue(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	script := strings.Repeat("x", 2*record.ChunkSize)
	a.put("/site/app.js", "small")
	value := Incoming{Path: "/site/app.js", Version: a.putLarge("/site/app.js", script)}
	a.putLarge("/sites", script)
	b.pull(a)
	b.fetchChunks(c)
	value.Flowing = true
	b.expectIncoming("a hub may be fetching it", c, value)
	n.clock.advance(4 * time.Second)
	b.expectIncoming("the only peer lacks it", c)
	b.expectIncoming("cut off", nil)
	b.expectIncoming("the writer is connected", a, value)
	n.clock.advance(time.Minute)
	value.Flowing = false
	b.expectIncoming("no chunk has come for a minute", a, value)
	b.fetchChunks(a)
	eventually(t, "both values", func() bool { return b.get(value.Path) == script && b.get("/sites") == script })
	value.Arrived = true
	b.expectIncoming("it has come", a, value)
	n.clock.advance(2 * time.Minute)
	if b.AnyIncoming() {
		t.Error("mirrors still have to ask")
	}
}

func TestIncomingWithoutRoomOutlastsARestartAndACut(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	v := a.putLarge("/site/app.js", strings.Repeat("x", 2*record.ChunkSize))
	b.pull(a)
	b = n.withReserve(b, 125)
	n.clock.advance(time.Hour)
	b.expectIncoming("without room", nil, Incoming{Path: "/site/app.js", Version: v, NoRoom: true})
	a.deletePath("/site/app.js")
	b.pull(a)
	b.expectIncoming("deleted", a)
}
