package virtual

import (
	"testing"
	"testing/synctest"
	"time"
)

// shape is the layout of a network.
type shape struct {
	name  string
	hubs  []int         // see wire.Network.SetStar
	delay time.Duration // in each direction, beyond the latency of the test
}

var shapes = []shape{
	{name: "mesh"},
	{name: "star", hubs: []int{0, 1}, delay: 50 * time.Millisecond},
}

func (s shape) newFleet(t testing.TB, n int, latency time.Duration, seed uint64) *fleet {
	f := newFleet(t, n, latency+s.delay, seed)
	f.network.SetStar(s.hubs...)
	if len(s.hubs) > 0 {
		f.bootstrap = func(int) []*agent { return f.agents[:len(s.hubs)] }
	}
	return f
}

// TestG7_OnlyReadersGetAValue: in the star, it has to pass a hub that may not read it.
func TestG7_OnlyReadersGetAValue(t *testing.T) {
	for _, s := range shapes {
		t.Run(s.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := s.newFleet(t, 5, time.Millisecond, 1)
				defer f.close()
				f.setRights("a3 / rw\na4 / read\n")
				for _, a := range f.agents {
					a.start()
				}
				f.agents[3].writeRandom(1, 3, 100)
				f.agents[4].shows(3, patience)
				for _, blind := range f.agents[:3] {
					blind.shows(0, 0)
				}
				if peers := f.agents[4].Connected(); len(s.hubs) > 0 && peers > len(s.hubs) {
					t.Errorf("a shop has %d peers", peers)
				}
			})
		})
	}
}
