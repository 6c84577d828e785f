package dial

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/peeraddr"
)

const (
	connections = 64
	links       = 6
	step        = 100 * time.Millisecond
	silentFor   = 15 * time.Second // an attempt at a dead member
)

// world runs a plan in steps. A live member answers within a step, and a dead one never does.
type world struct {
	plan      *plan
	members   []member // in the order of their ranks
	bootstrap []peeraddr.Target
	live      map[peer.ID]bool
	slow      bool             // the dead ones take connections
	proxied   map[peer.ID]bool // dead, but something answers a knock
	connected map[peer.ID]bool
	now       time.Time
	tick      time.Duration
	running   []attempt
	attempts  int
}

func newWorld(members int) *world {
	w := &world{live: map[peer.ID]bool{}, connected: map[peer.ID]bool{}, now: time.Unix(1e9, 0), tick: step}
	w.plan = newPlan(connections, links, func(peer.ID) time.Time { return time.Time{} })
	addrs := []ma.Multiaddr{ma.StringCast("/ip4/192.0.2.1/tcp/7424")}
	for i := range members {
		w.members = append(w.members, member{id: peer.ID(fmt.Sprint(i)), addrs: addrs, rank: [sha256.Size]byte{byte(i >> 8), byte(i)}})
	}
	return w
}

func (w *world) revive(members []member) {
	for _, m := range members {
		w.live[m.id] = true
	}
}

func (w *world) run(d time.Duration) {
	w.plan.setMembers(slices.Clone(w.members))
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(w.tick) {
		w.running = slices.DeleteFunc(w.running, func(a attempt) (ended bool) {
			switch {
			case a.knocks && (w.live[a.ID] || w.slow || w.proxied[a.ID]):
				w.plan.end(result{of: a, there: true}, w.now)
			case w.live[a.ID]:
				w.connected[a.ID] = true
				w.plan.end(result{of: a}, w.now)
			case w.now.Sub(a.state.began) >= silentFor:
				w.plan.end(result{of: a, slow: w.slow, err: errors.New("silent")}, w.now)
			default:
				return false
			}
			return true
		})
		due, _ := w.plan.begin(w.bootstrap, w.connected, w.now)
		w.running = append(w.running, due...)
		w.attempts += len(due)
	}
}

func TestLargeNetworkIsDialledInPart(t *testing.T) {
	for members, want := range map[int]int{9: 9, connections: connections, connections + 1: links, 300: links} {
		w := newWorld(members)
		w.revive(w.members)
		w.run(time.Minute)
		if len(w.connected) != want || w.attempts != want {
			t.Errorf("%d members: %d attempts and %d connections, want %d", members, w.attempts, len(w.connected), want)
		}
	}
}

func TestMembersWithoutAnAddressTakeNoPlace(t *testing.T) {
	w := newWorld(1000)
	w.revive(w.members)
	for i := range 997 {
		w.members[i].addrs = nil
	}
	w.run(time.Second)
	if len(w.connected) != 3 {
		t.Errorf("%d connections, want 3", len(w.connected))
	}
}

func TestLiveMembersReplaceDeadOnes(t *testing.T) {
	w := newWorld(300)
	w.revive(w.members[150:])
	w.run(2 * time.Minute)
	if len(w.connected) != links {
		t.Fatalf("%d connections, want %d", len(w.connected), links)
	}
	w.revive(w.members[:1])
	w.run(links * silentFor) // each in turn
	if !w.connected[w.members[0].id] {
		t.Error("a link is not dialled while there are enough connections: two sites would stay apart")
	}
}

func TestLastNeighbourIsFoundAmongManyDead(t *testing.T) {
	w := newWorld(1000)
	w.members[999].met = 1
	w.revive(w.members[999:])
	w.run(5 * time.Second)
	if len(w.connected) != 1 {
		t.Error("the member that was connected last is not connected again")
	}
}

func TestSilentAddressesHoldUpNobody(t *testing.T) {
	w := newWorld(33)
	w.revive(w.members[32:])
	w.run(2*stallAfter + time.Second)
	if len(w.connected) != 1 {
		t.Error("the live member waits until attempts at silent ones have ended")
	}
}

func TestEveryMemberIsTriedInTheEnd(t *testing.T) {
	w := newWorld(300)
	w.run(3 * time.Minute)
	w.revive(w.members[299:])
	w.run(restMost + time.Minute)
	if len(w.connected) != 1 {
		t.Error("the last stand-in is not tried again")
	}
}

func TestNeededMemberIsDialled(t *testing.T) {
	w := newWorld(300)
	w.revive(w.members)
	w.run(connections * step)
	w.members[299].needed = true
	w.run(time.Second)
	if !w.connected[w.members[299].id] || len(w.connected) != links+1 {
		t.Errorf("%d connections; to the needed member: %t", len(w.connected), w.connected[w.members[299].id])
	}
}

func TestFormerMemberIsNotDialled(t *testing.T) {
	w := newWorld(2)
	w.run(silentFor + step)
	w.members = w.members[:1]
	w.run(2 * silentFor)
	w.revive(newWorld(2).members)
	w.run(2 * silentFor)
	if len(w.connected) != 1 {
		t.Errorf("%d connections, want 1", len(w.connected))
	}
}

func TestRedialGoesOnForEver(t *testing.T) {
	bound, longest := redialMin, time.Duration(0)
	for range 1000 {
		var d time.Duration
		d, bound = redialAfter(bound)
		if d <= 0 || d > redialMax+time.Millisecond {
			t.Fatalf("delay %v", d)
		}
		longest = max(longest, d)
	}
	if longest < redialMax/2 {
		t.Errorf("no delay above %v in 1000: not the full jitter", longest)
	}
}

func TestRefusedHostWaitsForATenthOfTheTime(t *testing.T) {
	for since, want := range map[time.Duration]time.Duration{0: time.Second, time.Minute: 6 * time.Second, time.Hour: time.Minute} {
		st := &state{last: time.Now()}
		if got := st.due(st.last.Add(-since), 0).Sub(st.last); got != want {
			t.Errorf("after %v: %v, want %v", since, got, want)
		}
		st.fails = 1
		if st.due(st.last.Add(-since), 0).After(st.last) {
			t.Error("one that cannot be reached waits, too")
		}
	}
}

func TestNewMemberGetsTimeToDialFirst(t *testing.T) {
	w := newWorld(settledFrom + 1)
	w.revive(w.members)
	newest := w.members[settledFrom]
	newest.younger = true
	w.members = w.members[:settledFrom]
	w.run(time.Second)
	w.members = append(w.members, newest)
	w.run(newMemberFirst - time.Second)
	if w.connected[newest.id] {
		t.Error("it is dialled at once")
	}
	w.run(2 * time.Second)
	if !w.connected[newest.id] {
		t.Error("it is never dialled")
	}
}

func TestSlowHandshakesMeanFewerAttempts(t *testing.T) {
	w := newWorld(connections)
	w.revive(w.members)
	w.connected[w.members[0].id] = true
	w.members[connections-1].needed = true
	var p stopwatch
	p.note(time.Second/2, w.now)
	w.plan.load = p.load(false, w.now)
	w.run(10 * time.Second)
	if w.attempts > 10 || !w.connected[w.members[connections-1].id] {
		t.Errorf("%d attempts; the needed member is connected: %t", w.attempts, w.connected[w.members[connections-1].id])
	}
	w.plan.load = p.load(false, w.now.Add(paceFor))
	w.run(connections * step)
	if len(w.connected) != connections {
		t.Errorf("%d connections after the busy time", len(w.connected))
	}
}

func TestFurtherConnectionsWaitForTheEndOfARush(t *testing.T) {
	w := newWorld(connections)
	w.revive(w.members)
	w.connected[w.members[0].id] = true
	w.plan.load.rush = true
	w.run(rushGap - time.Second)
	if w.attempts != 1 {
		t.Errorf("%d attempts in a rush", w.attempts)
	}
	w.plan.load.rush = false
	w.run(connections * step)
	if len(w.connected) != connections {
		t.Errorf("%d connections after it", len(w.connected))
	}
}
