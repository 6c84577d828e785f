package virtual

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

// shopBehind starts a hub, and a shop on a slow line that lacks one write. It returns how long the line needs for that write.
func shopBehind(f *fleet, line, values, size int) (hub, shop *agent, plain time.Duration) {
	hub, shop = f.agents[0], f.agents[1]
	hub.start()
	shop.start()
	f.connect()
	shop.stop()
	bytes := hub.writeRandom(1, values, size)
	time.Sleep(time.Minute)
	f.network.Slow = map[int]int{shop.place: line}
	shop.start()
	return hub, shop, time.Duration(bytes) * 8 * time.Second / time.Duration(line)
}

// breakLine cuts the line between the first two agents until both have given up their connection.
func (f *fleet) breakLine() {
	f.network.Set(map[wire.Link]bool{{From: 0, To: 1}: true, {From: 1, To: 0}: true}, 0)
	for f.agents[0].Connected()+f.agents[1].Connected() > 0 {
		time.Sleep(time.Second)
	}
	f.network.Set(nil, 0)
}

func (a *agent) awaitPeer() {
	for a.Connected() == 0 {
		time.Sleep(time.Second)
	}
}

func (a *agent) futileSyncs() (n int) {
	for _, p := range a.Node.ConnectedPeers() {
		n += p.FutileSyncs
	}
	return n
}

func TestG11_InterruptedSyncCompletes(t *testing.T) {
	for name, c := range map[string]struct {
		line, values, size int
		from, to           float64 // the break comes within this part of the transfer
	}{
		"early":            {slowLine, 100, 9000, 0, 0.5},
		"late":             {slowLine, 100, 9000, 0.5, 1},
		"a full block":     {4 * slowLine, 1024, 1000, 0.5, 1.2},
		"around the block": {32 * slowLine, 100, 60_000, 0.6, 1},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "late" {
				testkit.Slow(t)
			}
			seed := testkit.Seed(t)
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, 2, 50*time.Millisecond, seed)
				defer f.close()
				hub, shop, plain := shopBehind(f, c.line, c.values, c.size)
				part := c.from + (c.to-c.from)*rand.New(rand.NewPCG(seed, 0)).Float64()
				time.Sleep(time.Duration(part * float64(plain)))
				f.breakLine()
				var renewed time.Time
				took, left := within(2*plain+time.Minute, func() string {
					if n := shop.futileSyncs(); n > 2 {
						t.Fatalf("%d futile syncs after one break at %.2f", n, part)
					}
					if time.Since(renewed) > 20*time.Second { // the gossip of later writes names the missing block
						renewed = time.Now()
						if _, err := hub.Store.Write(t.Context(), []crdtstore.Op{{Path: "/cert", Value: []byte("v")}}); err != nil {
							t.Fatal(err)
						}
					}
					return f.differ()
				})
				if left != "" {
					t.Fatalf("%s after a break at %.2f: %s", took, part, left)
				}
				t.Logf("%s after a break at %.2f, for what the line carries in %s", took, part, plain)
			})
		})
	}
}

func TestFutileSyncsAreCountedAcrossConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, 50*time.Millisecond, 1)
		defer f.close()
		hub, shop, plain := shopBehind(f, slowLine, 50, 6000)
		for range 3 {
			shop.awaitPeer()
			time.Sleep(plain / 3)
			f.breakLine()
		}
		shop.awaitPeer()
		if shop.futileSyncs() < 3 || hub.futileSyncs() != 0 {
			t.Errorf("after three breaks, the shop counts %d and the hub %d", shop.futileSyncs(), hub.futileSyncs())
		}
		if took, left := within(2*plain, f.differ); left != "" {
			t.Fatalf("after %s: %s", took, left)
		}
		time.Sleep(time.Second)
		if n := shop.futileSyncs(); n != 0 {
			t.Errorf("%d after the sync has completed", n)
		}
	})
}
