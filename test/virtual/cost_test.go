package virtual

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/crdtstore"
)

// TestWritesNeedNoSync: while writes go on, some are always on their way, so two members that compare what they have find a
// difference. That does not make them sync, which costs bytes for each chain of the network.
func TestWritesNeedNoSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const puts = 200
		f := newFleet(t, 12, 20*time.Millisecond, 1)
		defer f.close()
		for _, a := range f.agents {
			a.start()
		}
		f.connect()
		time.Sleep(patience) // they have synced with everybody whom they met
		before := f.syncs()
		for i := range puts {
			op := crdtstore.Op{Path: fmt.Sprintf("/put/%d", i), Value: []byte("v")}
			if _, err := f.agents[rand.IntN(len(f.agents))].Store.Write(context.Background(), []crdtstore.Op{op}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(rand.N(200 * time.Millisecond))
		}
		if _, left := within(patience, f.differ); left != "" {
			t.Fatal("not equal: ", left)
		}
		if n := f.syncs() - before; n > puts/10 {
			t.Errorf("%d syncs for %d puts", n, puts)
		}
	})
}

// syncs returns how many syncs all agents have made.
func (f *fleet) syncs() (n int) {
	f.t.Helper()
	for _, a := range f.agents {
		all, err := a.Metrics.Gather()
		if err != nil {
			f.t.Fatal(err)
		}
		for _, family := range all {
			if family.GetName() == "syncagent_syncs_total" {
				for _, m := range family.GetMetric() {
					n += int(m.GetCounter().GetValue())
				}
			}
		}
	}
	return n
}
