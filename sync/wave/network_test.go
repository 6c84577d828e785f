package wave

import (
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// The tests here drive the Turns of all hosts through random networks: gossip comes late, commands take a while, hosts restart or
// vanish, and the network is cut. `go test ./sync/wave -run Networks -v -networks 250` prints a table.

var networks = flag.Int("networks", 5, "random networks for each scenario")

const tick = 250 * time.Millisecond

// effect is what a version does to a host that takes it.
type effect uint8

const (
	good      effect = iota
	refuse           // its check or command fails on every host
	some             // it fails on three hosts of ten
	kills            // the host is never heard of again, up to 3 s after it took it
	takeSite         // and a fifth of all others cannot be reached either, for 20 minutes
	late             // the commands succeed, and the host fails some time within the hold
	killsNext        // the first host passes, and all others are never heard of again
)

type release struct {
	at     time.Duration
	effect effect
}

// scenario is what happens to a network.
type scenario struct {
	name             string
	writes           []release
	steps            Steps
	faults           bool          // hosts restart, some are ill from before, some are slow
	lossy            bool          // one answer in ten is lost
	cut              time.Duration // two halves for so long, from a moment within half a minute after the write
	cutFirst         bool          // the cut comes before the write
	away             bool          // the first host is off, and comes back after ten minutes
	passive          bool          // the first host has a mirror that never follows the store
	size             int           // hosts, of which each is connected to a fifth; 0: 5 to 64, all connected
	links            int           // with a size: each is connected to so many of its choice instead, and for a while to those that it has asked
	dead             int           // of ten hosts, so many have been off for long
	earlier          int           // of ten hosts, so many run a release without news and passes
	dials            int           // hosts that all but the first one may ask on average without being connected; 0: any number
	notParticipating int           // of ten hosts, so many have no such mirror
	partial          bool          // the first three hosts run no commands
	off              time.Duration // then the first host is switched off for good
	lingers          time.Duration // its connections seem to be there for so much longer, as after a power cut
	blackout         time.Duration // then all hosts lose power, and start one after the other, the last one first
	watched          time.Duration // after the last event; 0: until the others would give up on a host
	asks             int           // questions that the average host may ask; 0: any number
	reached          int           // hosts that a bad version may reach
	within           time.Duration // from the last write until every host that is up has it; 0: never
}

// place is a host of the simulation.
type place struct {
	id               ID
	up               bool
	back             time.Duration // when it starts again; 0: never
	wasOff           time.Duration // when it was off last
	half             int
	slow             time.Duration // how long its commands take
	ill              time.Duration // since when its command fails whatever the version; 0: it does not
	notParticipating bool
	partial          bool
	hosts            int // that it counted when it took the version
	looked           int // version that verdict is about; it is on disk, with the blocker
	lookedAt         time.Duration
	has, next        int // newest version in its store, and one on its way
	nextAt           time.Duration
	done             int // version that kind is about
	kind             Kind
	wellSince        time.Duration
	end              time.Duration // of the commands
	fails, die       time.Duration // when it will; 0: it will not
	restart          time.Duration
	turn             *Turn
	look             time.Duration
	verdict          Verdict

	dead, earlier bool
	links         map[ID]time.Duration     // until when it is connected to each
	passes        map[ID]Pass              // of the version that it has looked at
	roll          []uint64                 // the same
	followers     map[*place]time.Duration // since when each waits for a call
}

type network struct {
	scenario
	r           *rand.Rand
	hosts       []place
	now         time.Duration
	cutAt, mend time.Duration
	bad         map[int]bool // hosts that took a bad version
	early       []string     // takes that break G14
	everywhere  time.Duration
	questions   int
	dialled     int // see scenario.dials
}

const holdFor = 10 * time.Second

func newNetwork(s scenario, seed uint64) *network {
	r := rand.New(rand.NewPCG(seed, 7))
	n := &network{scenario: s, r: r, bad: map[int]bool{}}
	if n.steps == nil {
		n.steps = Steps{"1", "10%", "all"}
	}
	n.hosts = make([]place, int(5*math.Exp(r.Float64()*math.Log(64.0/5)))) // small ones as often as large ones
	if s.size > 0 {
		n.hosts = make([]place, s.size)
	}
	for i := range n.hosts {
		h := &n.hosts[i]
		*h = place{up: true, half: r.IntN(2), kind: Healthy, slow: time.Duration(100+r.IntN(2900)) * time.Millisecond}
		h.notParticipating, h.partial = s.notParticipating > 0 && r.IntN(10) < s.notParticipating, s.partial && i < 3
		binary.BigEndian.PutUint64(h.id[:], uint64(i+1))
		h.dead, h.earlier = s.dead > 0 && i > 0 && r.IntN(10) < s.dead, s.earlier > 0 && r.IntN(10) < s.earlier
		h.up, h.links = !h.dead, map[ID]time.Duration{}
		if s.faults {
			h.restart = tick + time.Duration(r.Int64N(int64(2*time.Hour))) // far more often than in life
			if r.IntN(50) == 0 {
				h.ill = time.Nanosecond
			}
			if r.IntN(20) == 0 {
				h.slow = time.Duration(5+r.IntN(55)) * time.Second
			}
		}
	}
	for i := range n.hosts {
		n.start(&n.hosts[i])
		for range s.links {
			n.link(&n.hosts[i], &n.hosts[n.anyUp()], math.MaxInt64)
		}
	}
	if s.cut > 0 {
		n.cutAt = s.writes[0].at + time.Duration(r.IntN(25000))*time.Millisecond
		if s.cutFirst {
			n.cutAt = tick
		}
		n.mend = n.cutAt + s.cut
	}
	if s.away {
		n.hosts[0].up, n.hosts[0].back = false, 10*time.Minute
	}
	return n
}

// start gives a host the memory that it has after a start.
func (n *network) start(h *place) {
	h.turn, h.look = NewTurn(n.steps, holdFor, h.id), 0
	var members []ID
	for i := range n.hosts {
		if o := &n.hosts[i]; o != h {
			members = append(members, o.id)
		}
	}
	h.turn.Members(members)
	h.passes, h.roll, h.followers = map[ID]Pass{}, nil, map[*place]time.Duration{}
	if h.earlier {
		h.turn.members = 0
	}
}

// link keeps two hosts connected until a time.
func (n *network) link(a, b *place, until time.Duration) {
	a.links[b.id], b.links[a.id] = max(a.links[b.id], until), max(b.links[a.id], until)
}

// isLinked reports whether two hosts are connected directly, if they reach each other.
func (n *network) isLinked(a, b *place) bool {
	if n.links > 0 {
		return a.links[b.id] > n.now
	}
	return n.size == 0 || (a.id[7]+b.id[7])%5 == 0
}

func (n *network) cutNow() bool { return n.cutAt > 0 && n.now >= n.cutAt && n.now < n.mend }

// connected reports whether two hosts reach each other, directly or through others.
func (n *network) connected(a, b *place) bool {
	return a.up && b.up && !(n.cutNow() && a.half != b.half)
}

func (n *network) run() {
	last, written, moved := n.writes[len(n.writes)-1].at, 0, time.Duration(0)
	for n.now = tick; n.now < 40*time.Minute; n.now += tick {
		for written < len(n.writes) && n.now >= n.writes[written].at {
			written++
			n.hosts[n.anyUp()].has = written
		}
		if n.now == n.off {
			n.hosts[0].up = false
		}
		for i := range n.hosts {
			if h := &n.hosts[i]; n.now == n.blackout && h.up {
				h.up, h.back = false, n.now+time.Duration(len(n.hosts)-i)*10*time.Second
			}
		}
		n.spread()
		quiet, everywhere := true, written == len(n.writes)
		for i := range n.hosts {
			h := &n.hosts[i]
			was := h.done
			n.step(i)
			if h.done != was || h.up && h.kind == Tries || h.back > 0 {
				quiet = false
			}
			if h.up && h.done != written && !(n.passive && i == 0) {
				everywhere = false
			}
		}
		if everywhere && n.everywhere == 0 {
			n.everywhere = n.now - last
		}
		if !quiet || n.now < n.mend {
			moved = n.now
		}
		if written == len(n.writes) && (everywhere && n.now-moved > 2*holdFor || n.now-moved > cmp.Or(n.watched, giveUpAfter+2*time.Minute)) {
			return
		}
	}
}

func (n *network) anyUp() int {
	for {
		if i := n.r.IntN(len(n.hosts)); n.hosts[i].up {
			return i
		}
	}
}

// spread brings the newest version of each connected part to the stores.
func (n *network) spread() {
	newest := [2]int{}
	for _, h := range n.hosts {
		if h.up {
			newest[h.half] = max(newest[h.half], h.has)
		}
	}
	if !n.cutNow() {
		newest[0] = max(newest[0], newest[1])
		newest[1] = newest[0]
	}
	for i := range n.hosts {
		h := &n.hosts[i]
		if !h.up || h.has >= newest[h.half] {
			continue
		}
		if h.next != newest[h.half] {
			delay := time.Duration(20+n.r.IntN(300)) * time.Millisecond
			if n.r.IntN(20) == 0 { // gossip was lost: a sync brings it
				delay = time.Duration(n.r.IntN(10000)) * time.Millisecond
			}
			if h.next <= h.has || n.now+delay < h.nextAt {
				h.nextAt = n.now + delay
			}
			h.next = newest[h.half]
		}
		if n.now >= h.nextAt {
			h.has, h.look = h.next, 0
		}
	}
}

func (n *network) step(i int) {
	h := &n.hosts[i]
	switch {
	case !h.up:
		h.wasOff = n.now
		if h.back > 0 && n.now >= h.back {
			h.up, h.back = true, 0
			n.start(h)
			if h.looked == h.has && h.done != h.has {
				saved := h.verdict.Obstacle
				saved.Exposed = false
				h.turn.Recall(saved)
			}
			if h.kind == Tries {
				h.end = n.now + h.slow
			}
		}
		return
	case h.die > 0 && n.now >= h.die:
		h.up, h.die = false, 0
		if n.writes[h.done-1].effect == takeSite {
			for j := range n.hosts {
				if o := &n.hosts[j]; j != i && o.up && n.r.IntN(5) == 0 {
					o.up, o.back = false, n.now+20*time.Minute
				}
			}
		}
		return
	case h.restart > 0 && n.now >= h.restart:
		h.up, h.restart, h.back = false, 0, n.now+time.Duration(2+n.r.IntN(120))*time.Second
		return
	case h.fails > 0 && n.now >= h.fails:
		h.kind, h.fails = Refused, 0
	case h.kind == Tries && n.now >= h.end:
		h.conclude(n)
	}
	if h.notParticipating {
		h.done = h.has
		return
	}
	if h.done == h.has {
		h.turn.Idle()
		if n.now%(2*time.Second) == 0 && h.done < len(n.writes) {
			h.turn.See(n.clock(), n.others(h))
		}
		return
	}
	if h.kind == Tries || n.now < h.look || n.passive && i == 0 {
		return
	}
	if h.looked != h.has {
		h.turn.Replaced()
		clear(h.passes)
	}
	n.setPasses(h)
	old := h.verdict
	h.verdict = h.turn.Look(n.clock(), strconv.Itoa(h.has), n.others(h), func(ids []ID) map[ID]Answer { return n.ask(h, ids) })
	if h.looked != h.has || h.verdict.Outdates(old) {
		n.callFollowers(h)
	}
	h.look, h.looked, h.lookedAt, h.roll = n.now+h.verdict.Again, h.has, n.now, h.turn.Roll()
	if !h.verdict.Take {
		return
	}
	n.judge(i)
	h.take(n)
	if n.writes[h.done-1].effect != good && !h.partial {
		n.bad[i] = true
	}
}

// callFollowers has the followers of a host look at the next tick. A call counts as a question, and may be lost like an answer.
func (n *network) callFollowers(h *place) {
	for i := range n.hosts {
		f := &n.hosts[i]
		since, follows := h.followers[f]
		if !follows || n.now-since >= AskHeld {
			continue
		}
		n.questions++
		if lost := n.lossy && n.r.IntN(10) == 0; !lost && n.connected(h, f) {
			f.look = min(f.look, n.now+tick)
		}
	}
	clear(h.followers)
}

// take puts the newest version into the files and starts the commands.
func (h *place) take(n *network) {
	h.done, h.kind, h.end, h.fails, h.hosts = h.has, Tries, n.now+h.slow, 0, h.verdict.Hosts
	if e := n.writes[h.done-1].effect; e == kills || e == takeSite || (e == killsNext && len(n.bad) > 0) {
		h.die = n.now + tick + time.Duration(n.r.IntN(3000))*time.Millisecond
	}
}

// conclude ends the commands.
func (h *place) conclude(n *network) {
	e := n.writes[h.done-1].effect
	h.kind, h.wellSince = Healthy, n.now
	if h.partial {
		return
	}
	if e == refuse || e == some && n.r.IntN(10) < 3 || h.ill > 0 {
		h.kind = Refused
	} else if e == late {
		h.fails = n.now + tick + time.Duration(n.r.Int64N(int64(holdFor-time.Second)))
	}
}

func (n *network) clock() time.Time { return time.Unix(1e9, 0).Add(n.now) }

// lingering reports whether a host is off, and the others have not noticed it yet.
func (n *network) lingering(h *place) bool {
	return h == &n.hosts[0] && n.now >= n.off && n.now < n.off+n.lingers
}

// others returns the hosts that are connected directly.
func (n *network) others(h *place) (ids []ID) {
	for i := range n.hosts {
		if o := &n.hosts[i]; o != h && (n.connected(h, o) || n.lingering(o)) && n.isLinked(h, o) {
			ids = append(ids, o.id)
		}
	}
	return ids
}

func (n *network) ask(h *place, ids []ID) map[ID]Answer {
	answers := map[ID]Answer{}
	for _, id := range ids {
		o := &n.hosts[binary.BigEndian.Uint64(id[:])-1]
		n.questions++
		partial := o.partial && !h.partial
		switch {
		case n.lingering(o):
		case !n.connected(h, o):
			answers[id] = Answer{Kind: Away}
		case n.lossy && n.r.IntN(10) == 0:
		case o.ill > 0, o.notParticipating:
			answers[id] = Answer{Kind: NotParticipating}
		case o.done == h.has: // a later version says nothing about this one
			answers[id] = Answer{Kind: o.kind, Partial: partial, For: n.now - o.wellSince, Hosts: o.hosts}
			if o.kind != Healthy {
				answers[id] = Answer{Kind: o.kind, Partial: partial}
			}
		case o.looked == h.has && o.has == h.has:
			blocker := o.verdict.Obstacle
			blocker.Silent += n.now - o.lookedAt
			answers[id] = Answer{Kind: Waits, Partial: partial, Queued: true, Obstacle: blocker}
		default:
			answers[id] = Answer{Kind: Waits, Partial: partial}
		}
		if a, answered := answers[id]; answered && a.Kind != Away {
			a.News = n.meet(h, o, a)
			answers[id] = a
		}
	}
	n.setPasses(h)
	return answers
}

// meet does what goes with the answer of the host o in a large network, and returns its news.
func (n *network) meet(h, o *place, a Answer) *News {
	if !n.isLinked(h, o) && h != &n.hosts[0] {
		n.dialled++
	}
	n.link(h, o, n.now+2*time.Minute)
	if !o.turn.Follows() {
		return nil
	}
	o.turn.SeeRelayed(h.id, n.clock(), false)
	if !h.turn.Follows() {
		return nil
	}
	if a.Kind == Healthy && !a.Partial && a.For >= holdFor {
		h.passes[o.id] = Pass{Host: o.id, Hosts: a.Hosts, At: n.clock()}
	}
	if h.turn.SeeksGuide() && o.has == h.has && o.done != o.has {
		o.followers[h] = n.now
	}
	if o.has == h.has && o.looked != o.has && !o.notParticipating && !(n.passive && o == &n.hosts[0]) {
		return &News{Verdict: &Verdict{}}
	}
	age := n.now - o.lookedAt
	if o.looked != h.has || o.partial != h.partial || age >= time.Minute {
		return nil
	}
	if len(o.passes) > len(h.passes) {
		for id, p := range o.passes {
			if p.At.After(h.passes[id].At) && id != h.id {
				h.passes[id] = p
			}
		}
	}
	news := &News{Roll: o.roll}
	if v := o.verdict; !v.Take {
		v.Again, v.Obstacle.Silent = 0, v.Obstacle.Silent+age
		news.Verdict = &v
	}
	return news
}

// setPasses gives the turn of a host its recent passes. It has missed all announcements of refusals.
func (n *network) setPasses(h *place) {
	maps.DeleteFunc(h.passes, func(_ ID, p Pass) bool { return n.clock().Sub(p.At) > 30*time.Second })
	h.turn.SetPasses(slices.Collect(maps.Values(h.passes)), nil)
}

// judge holds G14: of the hosts that this one is connected with, fewer have the version than the steps allow for those that have been
// well with it. A step is a part of the hosts that the first one has counted: it may have missed, or included, only those that have
// been off since the write.
func (n *network) judge(i int) {
	h := &n.hosts[i]
	have, well, all := 0, 0, 1
	written, cameBack, wentOff := n.writes[h.has-1].at, 0, 0
	if h.wasOff >= written {
		cameBack++
	}
	for j := range n.hosts {
		o := &n.hosts[j]
		if j == i || o.dead || o.ill > 0 || o.notParticipating || o.partial && !h.partial {
			continue
		}
		if !n.connected(h, o) {
			if !o.up && o.wasOff >= written {
				wentOff++
			}
			continue
		}
		all++
		if o.wasOff >= written {
			cameBack++
		}
		if o.done == h.has && o.kind != Refused {
			have++
			if o.kind == Healthy && n.now-o.wellSince >= holdFor {
				well++
			}
		}
	}
	may := 0
	for counted := all - cameBack; counted <= all+wentOff; counted++ {
		_, allowed := n.steps.current(well, counted)
		may = max(may, allowed)
	}
	if n.cutNow() { // the first step may have counted both halves
		_, allowed := n.steps.current(well, len(n.hosts))
		may = max(may, allowed)
	}
	if have >= may && h.ill == 0 {
		n.early = append(n.early, fmt.Sprintf("after %s host %d takes version %d: of %d hosts %d have it, %d are healthy, %d may", n.now, i, h.has, all, have, well, may))
	}
}
