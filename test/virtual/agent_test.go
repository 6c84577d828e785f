// Package virtual tests whole agents, stores on disk and real libp2p hosts, on a network in memory and in virtual time:
// an hour of partitions costs seconds. Decisions of one agent are tested in its packages, processes in test/e2e.
//
// A schedule of faults follows from its seed. What the agents draw themselves (back-off, salts, jitter) does not, so a
// seed that failed once may have to be run some times to fail again:
//
//	go test ./test/virtual -run TestG11_PartitionsHeal -seed=N -largest=M -schedules=1
package virtual

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/test/member"
	"syncagent/test/wire"
)

// patience is how long a heal may take, in virtual time: guarantee G11.
const patience = 10 * time.Second

// agent is one agent without its API, in the network of a fleet.
type agent struct {
	*member.Member
	t      testing.TB
	place  int
	fleet  *fleet
	offset time.Duration // of its clock
	damage *damage       // what is wrong with the store, as the network sees it; nil: nothing
	alarm  func(code, message string)
}

// fleet is all agents of a network.
type fleet struct {
	*member.Network
	t       testing.TB
	network *wire.Network
	agents  []*agent

	connections int // see p2p.Options
	bootstrap   func(place int) []*agent
}

// TestMain makes a node outside of all bubbles of synctest, and with it what the nodes of a process share.
func TestMain(m *testing.M) {
	n, err := p2p.New(p2p.Options{Key: member.KeyOf("first")})
	if err == nil {
		err = n.Close()
	}
	if err != nil {
		panic(err)
	}
	m.Run()
}

// newFleet makes n agents with this latency between them, each with one of the first three as bootstrap peers. Nothing
// runs yet.
func newFleet(t testing.TB, n int, latency time.Duration, seed uint64) *fleet {
	common, members := member.New(t.TempDir(), t.Name(), n)
	f := &fleet{Network: common, t: t, network: wire.New(n, latency, seed)}
	f.bootstrap = func(int) []*agent { return f.agents[:min(3, n)] }
	for i, m := range members {
		f.agents = append(f.agents, &agent{Member: m, t: t, place: i, fleet: f, alarm: func(code, message string) {
			if message != "" {
				t.Errorf("%s alarms: %s: %s", m.Name, code, message)
			}
		}})
	}
	return f
}

// close stops everything. A bubble ends only when nothing runs in it any more.
func (f *fleet) close() {
	for _, a := range f.agents {
		a.stop()
	}
	f.network.Close()
}

type shiftedClock struct {
	started time.Time
	offset  time.Duration
}

func (c shiftedClock) Now() (time.Time, time.Duration) {
	now := time.Now()
	return now.Add(c.offset), now.Sub(c.started)
}

// start runs the agent.
func (a *agent) start() {
	a.t.Helper()
	if err := a.Open(crdtstore.Options{Clock: shiftedClock{time.Now(), a.offset}, Alarm: a.alarm}); err != nil {
		a.t.Fatal(err)
	}
	var bootstrap []string
	for _, other := range a.fleet.bootstrap(a.place) {
		bootstrap = append(bootstrap, fmt.Sprintf("%s/p2p/%s", wire.Address(other.place), record.KeyOf(other.Key)))
	}
	var store p2p.Replica = a.Store
	if a.damage != nil {
		a.damage.Store = a.Store
		store = a.damage
	}
	err := a.Connect(p2p.Options{
		Listen: []string{wire.Address(a.place)}, Bootstrap: bootstrap, PeersFile: filepath.Join(a.Dir, "peers"),
		QUIC: a.fleet.network.Options(a.place), Alarm: a.alarm, Connections: a.fleet.connections,
		DialTCP: a.fleet.network.DialTCP(a.place), ListenTCP: a.fleet.network.ListenTCP,
	}, store)
	if err != nil {
		a.t.Fatal(err)
	}
}

// stop ends the agent cleanly. It may be called twice.
func (a *agent) stop() {
	if err := a.Stop(); err != nil {
		a.t.Errorf("%s: %v", a.Name, err)
	}
}

// differ says in what way the running agents are not equal, or nothing.
func (f *fleet) differ() string {
	first := true
	var view, blocks [32]byte
	for _, a := range f.agents {
		if !a.Running() {
			continue
		}
		s := a.Store.Stats()
		if first {
			view, blocks, first = s.ViewDigest, s.BlockDigest, false
		}
		if s.ViewDigest != view || s.BlockDigest != blocks || s.Missing > 0 {
			return fmt.Sprintf("a%d: %d entries, view %x, want %x, %d blocks, digest %x, want %x, %d missing, %d parked, %d peers",
				a.place, s.Entries, s.ViewDigest[:4], view[:4], s.Blocks, s.BlockDigest[:4], blocks[:4], s.Missing, s.Parked, a.Connected())
		}
	}
	return ""
}

// tree returns what the agent shows.
func (a *agent) tree() map[string]string {
	a.t.Helper()
	n, err := a.Store.Snapshot()
	if err != nil {
		a.t.Fatal(err)
	}
	defer n.Close()
	tree := map[string]string{}
	if err := n.List("/", true, func(i crdtstore.Item) error {
		tree[i.Path] = string(i.Value)
		return nil
	}); err != nil {
		a.t.Fatal(err)
	}
	return tree
}

// within waits until nothing is left to say, in virtual time, and returns how long that took.
func within(limit time.Duration, say func() string) (took time.Duration, left string) {
	began := time.Now()
	for {
		left = say()
		if left == "" || time.Since(began) > limit {
			return time.Since(began), left
		}
		time.Sleep(20 * time.Millisecond)
	}
}
