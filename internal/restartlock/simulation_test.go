package restartlock

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// The simulation runs the rounds of several hosts in single steps, in a random order. It has the real Decide, and models of the stores,
// the network and the applications. The judge sees only the applications: no two may be down, and each must load its last change.

var seeds = flag.Int("seeds", 30, "how many histories TestG17_SimulatedHosts runs")

const (
	stormSteps = 3000
	calmSteps  = 100_000 // within which all hosts must finish
	maxHosts   = 6
	maxSkew    = 1000 // of a clock, in steps
	hiddenFrom = 300  // a store hides a write from so far in its future
)

// entry is the value of one host in a store.
type entry struct {
	value   Value
	version record.Version
}

// round is what a host has in its memory between reading its store and acting on its decision.
type round struct {
	own     Own
	others  []Host
	unasked []int // indexes of others
	won     bool  // it has written Holds, and has yet to record that
}

// simHost is an agent with its application.
type simHost struct {
	name  string
	store map[string]entry // by host
	disk  map[string]entry // what of that survives a loss of power
	skew  int
	side  int // of a partition
	off   bool
	round *round // nil: the next step begins one

	holds   bool // on disk
	changed bool // a change waits for a restart
	down    bool // the application
}

type simulation struct {
	rand  *rand.Rand
	now   int
	hosts []*simHost
	calm  bool
	log   []string

	writes, restarts int
}

func newSimulation(seed uint64) *simulation {
	s := &simulation{rand: rand.New(rand.NewPCG(seed, 0)), now: maxSkew}
	for range 2 + s.rand.IntN(2) {
		s.join()
	}
	return s
}

func (s *simulation) note(format string, args ...any) {
	s.log = append(s.log, fmt.Sprint(s.now, ": ")+fmt.Sprintf(format, args...))
}

func (s *simulation) someHost() *simHost { return s.hosts[s.rand.IntN(len(s.hosts))] }

func (s *simulation) reaches(a, b *simHost) bool { return !a.off && !b.off && a.side == b.side }

// join adds a host that wants the lock at once. Its first sync has brought it a value of each earlier host, but nobody knows of it.
func (s *simulation) join() {
	h := &simHost{name: fmt.Sprint("h", len(s.hosts)), store: map[string]entry{}, changed: true}
	if len(s.hosts) > 0 {
		source := s.someHost()
		if len(source.store) < len(s.hosts) {
			source = s.hosts[len(s.hosts)-1]
		}
		h.store, h.side = maps.Clone(source.store), source.side
	}
	s.hosts = append(s.hosts, h)
	s.write(h, Value{})
}

// write dates a value by the clock of its host, but after the one that it replaces.
func (s *simulation) write(h *simHost, v Value) {
	version := record.Version{HLC: max(record.HLC(s.now+h.skew), h.store[h.name].version.HLC+1)}
	copy(version.Write[:], h.name)
	h.store[h.name] = entry{v, version}
	h.disk = maps.Clone(h.store)
	s.writes++
	s.note("%s writes %s", h.name, v)
}

// replicate passes on one value, of whichever author.
func (s *simulation) replicate(from, to *simHost, author string) {
	e, has := from.store[author]
	old, known := to.store[author]
	hidden := int(e.version.HLC) > s.now+to.skew+hiddenFrom
	if !has || hidden || !s.reaches(from, to) || e.version.Compare(old.version) <= 0 {
		return
	}
	to.store[author] = e
	if !known { // a registration is much older than the second that a store can lose
		to.disk[author] = e
	}
}

// step takes the round of a host one step further.
func (s *simulation) step(h *simHost) {
	switch r := h.round; {
	case r == nil:
		h.round = s.read(h)
	case len(r.unasked) > 0:
		s.ask(h, &r.others[r.unasked[0]])
		r.unasked = r.unasked[1:]
	case r.won:
		h.holds, h.round = true, nil
	default:
		next, _ := Decide(r.own, r.others)
		if next != r.own.Shown {
			s.write(h, next)
		}
		r.won = next.Phase == Holds && !r.own.Holds
		if !r.won {
			h.round = nil
		}
	}
}

func (s *simulation) read(h *simHost) *round {
	own := h.store[h.name]
	r := &round{own: Own{Shown: own.value, Version: own.version, Holds: h.holds, Wants: h.changed}}
	for _, other := range s.hosts {
		if e, known := h.store[other.name]; known && other != h {
			r.others = append(r.others, Host{Name: other.name, Value: e.value, Version: e.version})
		}
	}
	r.unasked = s.rand.Perm(len(r.others))
	return r
}

func (s *simulation) ask(h *simHost, about *Host) {
	other := s.hosts[slices.IndexFunc(s.hosts, func(o *simHost) bool { return o.name == about.Name })]
	lost := !s.calm && s.rand.IntN(20) == 0
	if s.reaches(h, other) && !lost {
		about.Answer = &Answer{Asker: other.store[h.name].version, Own: other.store[other.name].version}
	}
}

// work lets the mirror of a holder begin or end a restart, or give the lock back. A command that fails leaves the application down.
func (s *simulation) work(h *simHost) {
	switch {
	case !h.holds:
	case h.changed:
		h.changed, h.down = false, true
		s.restarts++
		s.note("%s goes down", h.name)
	case !h.down:
		h.holds = false
	case s.calm || s.rand.IntN(3) > 0:
		h.down = false
		s.note("%s is up", h.name)
	}
}

// disturb lets one thing happen to the hosts.
func (s *simulation) disturb() {
	h := s.someHost()
	switch n := s.rand.IntN(20); {
	case n < 5:
		h.changed = true
	case n < 10:
		for _, h := range s.hosts {
			h.changed = true
		}
	case n < 12:
		h.off, h.round, h.store = true, nil, maps.Clone(h.disk)
		s.note("%s loses power", h.name)
	case n < 13:
		for _, h := range s.hosts {
			h.side = s.rand.IntN(2)
		}
		s.note("a partition")
	case n < 14:
		h.skew = s.rand.IntN(2*maxSkew) - maxSkew
		s.note("the clock of %s is off by %d", h.name, h.skew)
	case n < 15 && len(s.hosts) < maxHosts:
		s.join()
	default:
		s.heal()
	}
}

func (s *simulation) heal() {
	for _, h := range s.hosts {
		h.off, h.side, h.skew = false, 0, 0
	}
	s.note("all are back")
}

// advance takes one random step, and returns an error if two applications are down after it.
func (s *simulation) advance() error {
	s.now++
	h := s.someHost()
	switch n := s.rand.IntN(100); {
	case n < 2 && !s.calm:
		s.disturb()
	case h.off:
	case n < 8:
		s.work(h)
	case n < 50:
		s.step(h)
	default:
		s.replicate(h, s.someHost(), s.someHost().name)
	}
	var down []string
	for _, h := range s.hosts {
		if h.down {
			down = append(down, h.name)
		}
	}
	if len(down) > 1 {
		return fmt.Errorf("%s are down together", strings.Join(down, " and "))
	}
	return nil
}

func (s *simulation) advanceBy(steps int) (err error) {
	for i := 0; i < steps && err == nil; i++ {
		err = s.advance()
	}
	return err
}

func (s *simulation) finished() bool {
	return !slices.ContainsFunc(s.hosts, func(h *simHost) bool {
		return h.changed || h.down || h.holds || h.store[h.name].value != Value{} || (h.round != nil && h.round.own.Shown != Value{})
	})
}

func (s *simulation) run() error {
	if err := s.advanceBy(stormSteps); err != nil {
		return err
	}
	s.calm = true
	s.heal()
	for end := s.now + calmSteps; !s.finished(); {
		if err := s.advance(); err != nil {
			return err
		}
		if s.now > end {
			return fmt.Errorf("the hosts have not finished %d steps after all were back", calmSteps)
		}
	}
	writes := s.writes
	if err := s.advanceBy(200); err != nil || s.writes == writes {
		return err
	}
	return fmt.Errorf("an idle lock has made %d writes", s.writes-writes)
}

func TestG17_SimulatedHosts(t *testing.T) {
	first, restarts := testkit.Seed(t), 0
	for n := range uint64(*seeds) {
		s := newSimulation(first + n)
		if err := s.run(); err != nil {
			t.Fatalf("seed %d: %v; the last events:\n%s", first+n, err, strings.Join(s.log[max(0, len(s.log)-40):], "\n"))
		}
		restarts += s.restarts
	}
	t.Logf("%d restarts in %d histories", restarts, *seeds)
}
