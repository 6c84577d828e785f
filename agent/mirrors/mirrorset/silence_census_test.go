package mirrorset

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/renewal"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// farBalancer is a balancer in a large network. Member 0 is its hub. No member that is not connected answers a question.
type farBalancer struct {
	*balancer
	network *fewLinks
}

func newFarBalancer(t *testing.T) farBalancer {
	b := farBalancer{balancer: newBalancer(t)}
	b.network = &fewLinks{fakeHearing: b.net, cutOff: true}
	b.silence.network = b.network
	return b
}

// hubNames has the hub connected to these members from now on.
func (b farBalancer) hubNames(members ...int) {
	b.network.namedBy = map[record.PublicKey][]record.PublicKey{}
	for _, n := range members {
		b.network.namedBy[b.hosts[n].key] = []record.PublicKey{b.hosts[0].key}
	}
}

func (b farBalancer) run(d time.Duration) {
	for range d / time.Second {
		b.silence.count(b.t.Context(), func() bool { return true })
		b.wait(time.Second)
	}
}

// stays is keeps with time for a census.
func (b farBalancer) stays() bool {
	b.keeps(time.Time{})
	b.run(time.Second)
	return b.keeps(time.Time{})
}

func TestCountCoversMembersThatAreNotConnected(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		connected, stillConnected, stillNamed []int
		hubPaused, stays                      bool
	}{
		"one backend dies":            {connected: []int{0, 1}, stillConnected: []int{0}, stillNamed: []int{2, 3, 4, 5}},
		"most neighbours die":         {connected: []int{0, 1, 2}, stillConnected: []int{0}, stillNamed: []int{3, 4, 5}},
		"cut off with all neighbours": {connected: []int{0, 1}, stillConnected: []int{0, 1}, stillNamed: []int{1}, stays: true},
		"the hub is not heard":        {connected: []int{0, 1}, stillConnected: []int{0, 1}, stillNamed: []int{1, 2, 3, 4, 5}, hubPaused: true, stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newFarBalancer(t)
				b.connect(c.connected...)
				b.hubNames(1, 2, 3, 4, 5)
				b.run(2 * time.Second)
				b.renew()
				b.connect(c.stillConnected...)
				b.hubNames(c.stillNamed...)
				b.net.paused[b.hosts[0].key] = c.hubPaused
				b.wait(backendTTL) // the last count is from before the expiry
				if got := b.stays(); got != c.stays {
					t.Errorf("it stays: %t", got)
				}
			})
		})
	}
}

func TestBalancerThatWasOffWaitsForTheMembersThatRan(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFarBalancer(t)
		b.connect(0)
		b.hubNames(1, 2, 3, 4, 5)
		b.run(saveContactsEvery + 2*time.Second)
		b.renew()
		seen := time.Now()
		time.Sleep(2 * backendTTL)
		b.restart()
		b.silence.network = b.network
		b.hubNames() // it has just started, too
		b.run(time.Second)
		if !b.keeps(seen) {
			t.Error("the value goes although only the hub is heard")
		}
		b.hubNames(1, 2, 3, 4, 5)
		b.run(2 * time.Second)
		if b.keeps(seen) {
			t.Error("it stays although the hub names all members")
		}
	})
}

func TestCensusIsTakenOnlyWhereItIsNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFarBalancer(t)
		b.silence.count(t.Context(), func() bool { return false })
		b.network.small = true
		b.run(censusEvery)
		if b.network.counts > 0 {
			t.Errorf("%d counts without a need", b.network.counts)
		}
		b.network.small = false
		b.run(2 * censusEvery)
		before := b.network.counts
		b.run(3 * censusEvery)
		if got := b.network.counts - before; got != 3 {
			t.Errorf("%d counts in three periods", got)
		}
	})
}

func TestOnlyAListOfExpiringValuesNeedsACensus(t *testing.T) {
	t.Parallel()
	store := mirrortest.LoneStore(t)
	mirrortest.Write(t, store, crdtstore.Op{Path: "/web/a", Value: []byte("1"), Expires: time.Now().Add(time.Hour)})
	mirrortest.Write(t, store, crdtstore.Op{Path: "/plain/a", Value: []byte("1")})
	for text, want := range map[string]bool{`{{ len (ls "web") }}`: true, `{{ len (ls "plain") }}`: false, `{{ key "web/a" }}`: false} {
		c, one := config.Default(), config.TemplateConfig{}
		c.DataDir, c.Network = t.TempDir(), record.NetworkID{1}.String()
		one.Source, one.Destination = filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
		c.Templates = append(c.Templates, one)
		if err := os.WriteFile(one.Source, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		own := staging.New(store, record.PublicKey{}, func() bool { return true }, nil).WithRenewals(renewal.Open(c.DataDir, quiet()))
		set, err := New(&c, Options{Store: own, CatchUp: NewCatchUp(), Alarms: alarm.New(quiet()), Log: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		close(set.o.CatchUp.done)
		template := set.current().list[0]
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = template.Run(ctx, nil) })
		eventually(t, "text", func() bool { return len(template.Outline().Uses) > 0 })
		stop()
		running.Wait()
		if set.listsExpiring() != want {
			t.Errorf("%s: %t", text, !want)
		}
	}
}
