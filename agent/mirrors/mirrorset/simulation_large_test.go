package mirrorset

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostquestion"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p"
	"syncagent/sync/wave"
)

// The tests here have 70 members, so that hosts follow each other. Only six run, and each is connected to the two beside it.

// largeNetwork says which of the members run.
type largeNetwork struct {
	every   int  // so many places in the order lie between two of them
	earlier bool // the second and the sixth run a release without followers
	differ  bool // no two have the same command
}

var largeNetworks = map[string]largeNetwork{"the first ones run": {every: 1}, "few run": {every: 9}, "two releases": {every: 1, earlier: true}}

// run runs a test with hosts that have their first files, and are sorted by their turn.
func (n largeNetwork) run(t *testing.T, kind hostKind, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := worldOf(t, 0, slices.Repeat([]hostKind{kind}, 70))
		w.sortByTurn()
		all := w.hosts
		w.hosts = nil
		for i, h := range all {
			if i%n.every == 0 && len(w.hosts) < 6 {
				w.hosts = append(w.hosts, h)
			} else {
				w.dead = append(w.dead, p2p.PeerStatus{Peer: h.key, Name: h.name, Member: true})
			}
		}
		w.hosts[1].noFollowers, w.hosts[4].noFollowers = n.earlier, n.earlier
		for i, h := range w.hosts {
			if n.differ {
				h.adjust = append(h.adjust, func(settings map[string]any) {
					command, _ := settings["on_change"].([]string)
					settings["on_change"] = append(command, fmt.Sprint("10.0.0.", i))
				})
			}
			w.boot(h)
		}
		time.Sleep(simSettle)
		test(w)
	})
}

func inLargeNetworks(t *testing.T, kind hostKind, test func(*world)) {
	testkit.Slow(t)
	t.Parallel()
	for name, n := range largeNetworks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n.run(t, kind, test)
		})
	}
}

// isNear reports whether two hosts are connected while both run.
func (w *world) isNear(a, b *simHost) bool {
	apart := slices.Index(w.hosts, a) - slices.Index(w.hosts, b)
	return len(w.dead) == 0 || apart == 1 || apart == -1
}

// answer carries a question to the Set of the host.
func (h *simHost) answer(ctx context.Context, set *Set, asker *simHost, q *apiv1.HostQuestion) (*apiv1.HostAnswer, error) {
	q = proto.CloneOf(q)
	h.mu.Lock()
	h.heardOf = slices.Concat(h.heardOf, q.GetUses().GetPaths(), q.GetFill().GetUsesOf())
	if change := q.GetChange(); change.GetFollower() != nil {
		h.askedBy = append(h.askedBy, asker)
		if h.noFollowers || asker.noFollowers {
			change.Follower = nil
		}
	}
	h.mu.Unlock()
	direct := func(_ context.Context, _ record.PublicKey, encoded []byte) ([]byte, error) {
		return hostquestion.Handlers{Waves: set.Waves(), Mirrors: set}.Answer(asker.key, encoded), nil
	}
	return hostquestion.Over(direct)(ctx, h.key, q)
}

func TestG14_LastStepTakesAChangeWithoutAskingTheFirstHost(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	test := func(w *world, lastAsker int) {
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts...)
		w.largeChangeOf("good")
		time.Sleep(simSettle)
		w.wantCurrent(w.hosts...)
		first := w.hosts[0]
		first.mu.Lock()
		defer first.mu.Unlock()
		for i, h := range w.hosts {
			if asked := slices.Contains(first.askedBy, h); asked != (i >= 1 && i <= lastAsker) {
				w.t.Errorf("host %d has asked the first one: %t", i+1, asked)
			}
		}
	}
	t.Run("one role", func(t *testing.T) {
		largeNetwork{every: 1}.run(t, hostKind{rollback: true}, func(w *world) { test(w, 1) })
	})
	t.Run("like no other", func(t *testing.T) { // the second host has no roll when it asks, so it gets no pass
		largeNetwork{every: 1, differ: true}.run(t, hostKind{rollback: true}, func(w *world) { test(w, 2) })
	})
}

func TestFollowersAreCalledAndNeedNotKeepAsking(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, kind := range map[string]hostKind{"in the agent": {rollback: true}, "as a service": {rollback: true, service: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			largeNetwork{every: 1}.run(t, kind, func(w *world) {
				w.write(map[string]string{"site": "better"})
				time.Sleep(wave.AskHeld)
				w.wantCurrent(w.hosts...)
				guide, last := w.hosts[4], w.hosts[5]
				guide.mu.Lock()
				defer guide.mu.Unlock()
				byOthers := func(h *simHost) bool { return h != last }
				if asked := len(slices.DeleteFunc(guide.askedBy, byOthers)); asked > 3 { // for its first verdict, the first step, and the last one
					w.t.Errorf("the last host has asked its guide %d times", asked)
				}
			})
		})
	}
}

func TestG14_RefusalOutlivesItsHostAmongFollowers(t *testing.T) {
	inLargeNetworks(t, hostKind{rollback: true}, func(w *world) {
		good := w.state()
		w.settle(map[string]string{"site": "bad"})
		for _, h := range w.hosts[1:] {
			w.wantStatus(h, good, w.hosts[0].name+" stopped it")
		}
		for _, h := range w.hosts[:4] { // those that remain have heard of it from a guide
			h.switchOff()
		}
		w.restartAll()
		time.Sleep(simSettle)
		w.wantBadOn(1)
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[4:]...)
	})
}

// The first host may die of a change before any gate has noticed it. Its question is then the only sign that it was running.
func TestG14_HostThatAsksAndVanishesIsWaitedFor(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	largeNetwork{every: 1}.run(t, hostKind{rollback: true}, func(w *world) {
		first, others := w.hosts[0], w.hosts[1:]
		first.switchOff()
		time.Sleep(simSettle)
		q := &apiv1.ChangeQuestion{Waves: []string{"1", "all"}, Change: []*apiv1.WaitingValue{{Path: "/app/site", Version: at(20).String()}}}
		for _, h := range others {
			_, err := first.ask(w.t.Context(), h.key, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Change{Change: q}})
			w.must(err)
		}
		good := w.state()
		w.settle(map[string]string{"site": "bad"})
		w.wantBadOn(0)
		w.wantStatus(others[0], good, first.name+" may have the change")
	})
}

func TestG14_ChangeThatKillsHostsReachesTwoAmongFollowers(t *testing.T) {
	inLargeNetworks(t, hostKind{probe: true}, func(w *world) {
		w.write(map[string]string{"site": "bad"})
		w.killWhenBad(w.hosts[0], (*simHost).switchOff)
		for n, h := range w.hosts[1:4] {
			w.write(map[string]string{"extra": string(rune('a' + n))})
			w.killWhenBad(h, (*simHost).switchOff)
		}
		w.wantBadOn(2)
		w.settle(map[string]string{"site": "better"})
		w.wantCurrent(w.hosts[2:]...)
	})
}
