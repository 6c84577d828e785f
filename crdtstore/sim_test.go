package crdtstore

import (
	"container/heap"
	"crypto/sha256"
	"flag"
	"fmt"
	"hash"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// The simulation runs whole stores, their own turns, in one goroutine from a seed. Only clock, random numbers, disk and
// network are replaced. Each seed has two histories:
//
//   - A life (sim_life_test.go) takes years. It is judged by what its users wrote: the model is a plain map.
//   - A storm (sim_world_test.go) takes minutes, in which writes race each other, messages get lost and a member is hostile. No user can
//     tell which write wins there. So every turn is checked against the guarantees, and the end against the order of the versions.
//
// After both, a restored backup and a rebuilt store of each host have to show what the host shows.

var (
	simSteps  = flag.Int("sim.steps", 0, "steps of a simulation, 0: as the seed says")
	simNodes  = flag.Int("sim.nodes", 0, "hosts of a simulation, 0: as the seed says")
	simFaults = flag.Uint("sim.faults", uint(allFaults), "bits of the faults of a simulation")
	simOnly   = flag.String("sim.only", "", "run only the life, or only the storm, of each seed")
	simAll    = flag.Bool("sim.all", false, "cut the power at all points, not at some")
	simTrace  = flag.Bool("sim.trace", false, "print what a simulation does")
)

// simFault is a kind of fault that a seed may have.
type simFault uint

const (
	faultDrop simFault = 1 << iota
	faultDuplicate
	faultDelay
	faultPartition
	faultCrash
	faultCrashInTurn
	faultRollback
	faultClock
	faultPolicy
	faultHostile
	faultLateJoin
	faultWithhold // entries get lost on the way
	faultBig
	faultCompact // not a fault: hosts replace their chains, and the run takes months
	faultInvite  // not a fault: the last host comes by an invitation
	faultBits    // bits flip on disks; only in a life
	faultErase   // not a fault: the admin erases histories
	allFaults    = 1<<iota - 1
)

type simConfig struct {
	seed   uint64
	nodes  int
	steps  int
	faults simFault
	life   bool // false: a storm
}

// configsOf returns the histories of a seed.
func configsOf(seed uint64) []simConfig {
	switch *simOnly {
	case "life":
		return []simConfig{lifeOf(seed)}
	case "storm":
		return []simConfig{stormOf(seed)}
	}
	return []simConfig{lifeOf(seed), stormOf(seed)}
}

// stormOf derives everything from the seed: each seed has some kinds of faults only, so that each kind is also met alone.
func stormOf(seed uint64) simConfig {
	r := rand.New(rand.NewPCG(seed, 7))
	return simConfig{seed: seed, nodes: 2 + r.IntN(4), steps: 40 + r.IntN(120), faults: simFault(r.Uint64()) & simFault(r.Uint64()|r.Uint64()) & allFaults}.flagged()
}

// lifeOf is the same for a life. It has most kinds of faults, because those that hurt lie where two meet. Its host may be alone.
func lifeOf(seed uint64) simConfig {
	r := rand.New(rand.NewPCG(seed, 8))
	faults := simFault(r.Uint64()|r.Uint64()) & allFaults &^ faultHostile
	return simConfig{seed: seed, nodes: []int{1, 2, 3, 3, 3, 4}[r.IntN(6)], steps: 20 + r.IntN(30), faults: faults, life: true}.flagged()
}

// flagged returns the configuration as the flags change it.
func (c simConfig) flagged() simConfig {
	if *simSteps > 0 {
		c.steps = *simSteps
	}
	if *simNodes > 0 {
		c.nodes = *simNodes
	}
	c.faults &= simFault(*simFaults)
	return c
}

// sim is one run.
type sim struct {
	simConfig
	rand       *rand.Rand
	network    record.NetworkID
	genesis    record.Genesis
	keys       []record.PublicKey // hosts, then the hostile member, if any
	identities []record.PublicKey // the same, then clients that sign for themselves
	nodes      []*simNode
	evil       int // number of the hostile member, -1 if there is none
	invited    int // number of the host that the policy does not name, -1 if there is none
	hostile    *simHostile
	relayed    []*simRelay // writes of clients
	model      *simModel
	now        int64 // Unix milliseconds
	queue      simQueue
	sent       int
	blocked    [][]bool // from, to
	healing    bool
	fetches    map[int]bool
	parsed     map[string]*acl.Signed // policy texts, nil for those that count nothing
	chunkLists map[string][]byte      // by large value
	policy     *simPolicy             // newest
	trace      hash.Hash
	lines      []string
}

// simFailure is what failf panics with.
type simFailure struct{ text string }

func (s *sim) failf(format string, args ...any) { panic(simFailure{fmt.Sprintf(format, args...)}) }

func (s *sim) tracef(format string, args ...any) {
	line := fmt.Sprintf("%d "+format+"\n", append([]any{s.now}, args...)...)
	s.trace.Write([]byte(line))
	if *simTrace {
		s.lines = append(s.lines, line)
	}
}

func (s *sim) has(f simFault) bool { return s.faults&f != 0 && !s.healing }

// chance is true once in n times.
func (s *sim) chance(n int) bool { return s.rand.IntN(n) == 0 }

func newSim(c simConfig) *sim {
	s := &sim{
		simConfig: c, rand: rand.New(rand.NewPCG(c.seed, 11)), now: 1_790_000_000_000, evil: -1, invited: -1, trace: sha256.New(),
		fetches: map[int]bool{}, parsed: map[string]*acl.Signed{}, chunkLists: map[string][]byte{},
	}
	s.genesis = record.Genesis{Nonce: sha256.Sum256([]byte("simulation")), Admins: []record.PublicKey{record.KeyOf(testKey("admin"))}}
	s.network = s.genesis.ID()
	m := &simModel{
		network: s.network, paths: []string{"/a", "/b", "/b/c", "/b/d", "/e/f/g", "/h"}, who: map[record.PublicKey]int{},
		writes: map[record.ID]*record.Write{}, entries: map[record.ID]*record.Entry{}, policies: map[[32]byte]*simPolicy{},
		acked: map[record.ID]int{}, asked: map[string]simAsked{}, lost: map[int]bool{}, pathAt: map[record.Tag]string{},
	}
	if c.life {
		m.paths = lifePaths(c.nodes)
	}
	s.model = m
	for _, p := range m.paths {
		m.pathAt[s.network.PathKey(p)] = p
	}
	hosts := c.nodes
	if c.faults&faultHostile != 0 {
		s.evil = c.nodes
		hosts++
	}
	for i := range hosts + simClients {
		k := record.KeyOf(simKey(i))
		s.identities = append(s.identities, k)
		m.who[k] = i
		s.blocked = append(s.blocked, make([]bool, hosts))
	}
	s.keys = s.identities[:hosts]
	if c.faults&faultInvite != 0 && c.nodes > 2 {
		s.invited = c.nodes - 1
	}
	m.invited = s.invited
	s.firstPolicy()
	for i := range c.nodes {
		n := &simNode{sim: s, id: i, name: simName(i), key: s.keys[i], disk: newMemKV(), texts: map[[32]byte]bool{},
			handed: map[string]bool{}, last: map[string]record.Version{}, seen: map[record.ID]uint64{}, promised: map[record.ID]bool{}}
		n.disk.before = n.power
		if c.life {
			n.drawSettings()
		}
		s.nodes = append(s.nodes, n)
		if i < 2 || c.faults&faultLateJoin == 0 {
			s.join(n)
		}
	}
	if s.evil >= 0 {
		s.hostile = newHostile(s)
	}
	return s
}

func (s *sim) join(n *simNode) {
	n.joined = true
	if !n.start() {
		return
	}
	n.offer(s.policy.text)
	n.drive()
	n.resume()
	s.tracef("join %s", n.name)
}

// run makes the steps, heals everything, and compares.
func (s *sim) run() {
	if s.life {
		s.live()
		return
	}
	for range s.steps {
		s.now += int64(s.rand.IntN(40))
		s.act()
		s.deliver()
	}
	s.heal()
	if s.faults&faultCompact != 0 {
		s.months()
	}
	for _, n := range s.unrevoked() {
		n.checkCopies()
	}
	s.omitRevocations()
	s.close()
}

func (s *sim) close() {
	for _, n := range s.nodes {
		if n.store != nil {
			if err := n.store.loop.Close(); err != nil {
				s.failf("%s: %v", n.name, err)
			}
		}
	}
}

// wake notes that a host wants entries.
func (s *sim) wake(id int) { s.fetches[id] = true }

// deliver hands over what is due, and lets hosts ask for what they lack.
func (s *sim) deliver() {
	for id := range s.nodes {
		if s.fetches[id] && s.nodes[id].store != nil && len(s.keys) > 1 {
			delete(s.fetches, id)
			s.nodes[id].fetch(s.peer(id))
		}
	}
	for len(s.queue) > 0 && s.queue[0].at <= s.now {
		m := heap.Pop(&s.queue).(simMsg)
		s.tracef("deliver %s %d>%d %d parcels %d wants", m.kind, m.from, m.to, len(m.parcels), len(m.wants))
		if m.to == s.evil {
			s.hostile.receive(m)
			continue
		}
		n := s.nodes[m.to]
		if n.store == nil || s.blocked[m.from][m.to] {
			continue
		}
		n.receive(m)
		if s.healing || !s.chance(3) {
			n.drive()
		}
	}
}

// runSim returns the failure, if any, and a hash of everything that happened.
func runSim(c simConfig) (failure string, trace [32]byte) {
	s := newSimSafely(c, &failure)
	if s == nil {
		return failure, trace
	}
	defer func() {
		if failure != "" && *simTrace {
			failure = strings.Join(s.lines, "") + failure
		}
	}()
	failure = caught(s.run)
	return failure, [32]byte(s.trace.Sum(nil))
}

func newSimSafely(c simConfig, failure *string) (s *sim) {
	*failure = caught(func() { s = newSim(c) })
	return s
}

// caught returns the text of a simFailure.
func caught(fn func()) (failure string) {
	defer func() {
		if r := recover(); r != nil {
			f, ok := r.(simFailure)
			if !ok {
				panic(r)
			}
			failure = f.text
		}
	}()
	fn()
	return ""
}

// shrink looks for a smaller run that fails, too.
func shrink(c simConfig) simConfig {
	fails := func(c simConfig) bool { f, _ := runSim(c); return f != "" }
	for f := simFault(1); f < allFaults; f <<= 1 {
		if d := c; c.faults&f != 0 {
			d.faults &^= f
			if fails(d) {
				c = d
			}
		}
	}
	for d := c; d.nodes > 2; {
		d.nodes--
		if fails(d) {
			c = d
		}
	}
	for d, cut := c, c.steps/2; cut > 0; cut /= 2 {
		for d.steps = c.steps - cut; d.steps > 0 && fails(d); d.steps -= cut {
			c = d
		}
	}
	return c
}

// TestSimulation runs many seeds. A failure is run again by go test -run TestSimulation -seed=SEED ./crdtstore.
func TestSimulation(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	first, count := seedsToRun(4, 100)
	var next atomic.Uint64
	var failed atomic.Pointer[simConfig]
	var wg sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), 8) {
		wg.Go(func() {
			for failed.Load() == nil {
				seed := first + next.Add(1) - 1
				if seed >= first+count {
					return
				}
				for _, c := range configsOf(seed) {
					if failure, _ := runSim(c); failure != "" {
						failed.CompareAndSwap(nil, &c)
					}
				}
			}
		})
	}
	wg.Wait()
	if c := failed.Load(); c != nil {
		t.Fatal(explainFailure(*c))
	}
	t.Logf("seeds %d to %d", first, first+count-1)
	t.Logf("%d of %d writes are left", simBlocksLeft.Load(), simWrites.Load())
}

// explainFailure runs a history that failed again, and makes it as small as it gets.
func explainFailure(c simConfig) string {
	kind := "storm"
	if c.life {
		kind = "life"
	}
	failure, _ := runSim(c)
	small := shrink(c)
	less, _ := runSim(small)
	return fmt.Sprintf("go test -run TestSimulation -seed=%d -sim.only=%s ./crdtstore\n%s\nsmaller: -sim.steps=%d -sim.nodes=%d -sim.faults=%d\n%s",
		c.seed, kind, failure, small.steps, small.nodes, small.faults, less)
}

// TestSimulationIsDeterministic holds that a seed says everything.
func TestSimulationIsDeterministic(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	first, count := seedsToRun(1, 10)
	for seed := first; seed < first+count; seed++ {
		for _, c := range configsOf(seed) {
			_, one := runSim(c)
			_, two := runSim(c)
			if one != two {
				t.Fatalf("%+v: two runs differ", c)
			}
		}
	}
}
