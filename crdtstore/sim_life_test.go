package crdtstore

import (
	"fmt"
	"slices"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
)

// A life is a year or two of a small network, as its users know it: they write, and hosts compact, crash, are cut off, are revoked, get
// wrong clocks and damaged disks. After every event each host has to show what the ledger says.
type life struct {
	*sim
	ledger  ledger
	cutOff  *simNode // nil: all hosts are connected
	cutAt   int64
	revoked uint // bits of hosts
}

const (
	// longestCut is how long a host is cut off at most: less than every host remembers its deletes.
	longestCut = 25 * day
	// longestStep is how much time passes between two heartbeats of the invited host.
	longestStep = 10 * day
	// invitedAway is after how long the invited host counts as gone.
	invitedAway = longestCut + longestStep + 5*day
)

// lifePaths are the paths of a life. Hosts share most of them; each has one that only it may read.
func lifePaths(hosts int) []string {
	paths := []string{"/a", "/b", "/c", "/d", "/e/f", "/e/g", "/e/h", "/i"}
	for i := range hosts {
		paths = append(paths, "/only/"+simName(i))
	}
	return paths
}

// lifeRights gives the first two hosts all shared paths, and the others most. A host writes what it reads.
func (s *sim) lifeRights(p *simPolicy) {
	shared := len(s.model.paths) - len(s.keys)
	for i := range s.identities {
		for k := range s.model.paths {
			p.read[i][k] = k < shared && (i < 2 || p.read[i][k]) || k == shared+i
		}
		p.write[i] = p.read[i]
	}
}

// drawSettings gives a host its own store.history and store.deletes.
func (n *simNode) drawSettings() {
	n.history = []time.Duration{0, 0, 30 * day, 365 * day}[n.sim.rand.IntN(4)]
	n.deletes = []time.Duration{0, 30 * day, 30 * day, 365 * day}[n.sim.rand.IntN(4)]
}

// live runs a life.
func (s *sim) live() {
	l := &life{sim: s, ledger: ledger{}}
	l.admit()
	l.write(s.nodes[l.rand.IntN(min(2, len(s.nodes)))], 4) // an import
	l.settle()
	for range s.steps {
		l.event()
		l.settle()
	}
	l.reconnect()
	l.checkErased()
	for _, n := range l.hosts() {
		n.checkCopies()
	}
	s.close()
}

// hosts returns the hosts that have joined and are not revoked.
func (l *life) hosts() []*simNode {
	return slices.DeleteFunc(slices.Clone(l.nodes), func(n *simNode) bool { return !n.joined || l.revoked>>n.id&1 != 0 })
}

// admit shows the invitation to all hosts.
func (l *life) admit() {
	l.healing = true
	for _, n := range l.hosts() {
		if l.invited >= 0 && l.nodes[l.invited].joined {
			n.admitInvited()
		}
	}
}

// event is one thing that happens.
func (l *life) event() {
	l.healing = false
	hosts := l.hosts()
	n := hosts[l.rand.IntN(len(hosts))]
	if l.has(faultErase) && l.chance(4) {
		l.erase(n)
	}
	switch x := l.rand.IntN(100); {
	case x < 4:
		l.renew(n)
	case x < 42:
		l.write(n, []int{1, 1, 1, 2, 4}[l.rand.IntN(5)])
	case x < 66:
		l.wait([]time.Duration{time.Hour, day, 8 * day, 8 * day, 40 * day, 100 * day}[l.rand.IntN(6)])
	case x < 76:
		l.cut(n)
	case x < 79 && l.has(faultCrash):
		l.reboot(n)
	case x < 83 && l.has(faultPolicy):
		l.revoke(n)
	case x < 89 && l.has(faultClock):
		l.wrongClock(n)
	case x < 97 && l.has(faultBits):
		l.flipBit(n)
	default:
		l.joinLate()
	}
}

// write has a user write so many paths in a batch, or all that the host may write.
func (l *life) write(n *simNode, most int) {
	l.now += 10 * 60_000 // more than good clocks differ, so the later write wins
	if l.has(faultClock) {
		n.offset = time.Duration(l.rand.IntN(480)-240) * time.Second
	}
	var ops []Op
	for _, k := range l.rand.Perm(len(l.model.paths)) {
		if len(ops) < most && l.policy.write[n.id][k] {
			ops = append(ops, l.op(l.model.paths[k]))
		}
	}
	l.tell(n, ops)
}

// tell makes a write, and enters it in the ledger.
func (l *life) tell(n *simNode, ops []Op) {
	n.put(ops)
	if len(n.writes) != 1 {
		l.failf("%s does not take a write", n.name)
	}
	n.drive() // fails unless the write is acknowledged
	reached := ^uint(0)
	if l.cutOff == n {
		reached = 1 << n.id
	} else if l.cutOff != nil {
		reached &^= 1 << l.cutOff.id
	}
	for _, op := range ops {
		t := &told{host: n.id, value: string(op.Value), at: l.now, reached: reached, shownAt: map[int]int64{}}
		if !op.Expires.IsZero() {
			t.expires = op.Expires.UnixMilli()
		}
		l.tracef("%s writes %s %.32q", n.name, op.Path, t.value)
		l.ledger[op.Path] = append(l.ledger[op.Path], t)
	}
}

func (l *life) op(path string) Op {
	op := Op{Path: path, Value: l.value()}
	switch x := l.rand.IntN(16); {
	case x < 4:
		op.Delete, op.Value = true, nil
	case x < 9:
		op.Expires = time.UnixMilli(l.now).Add([]time.Duration{3 * day, 3 * day, 300 * day, 300 * day, 300 * day}[x-4])
	case x == 9 && l.has(faultBig):
		op.Value = append(op.Value, make([]byte, simLarge-len(op.Value))...)
	}
	return op
}

// readsAlone reports whether a host may read a path, and no other one.
func (l *life) readsAlone(n *simNode, path string) bool {
	k := slices.Index(l.model.paths, path)
	return !slices.ContainsFunc(l.hosts(), func(o *simNode) bool { return l.policy.read[o.id][k] != (o == n) })
}

// wait lets time pass, in which hosts compact and the invited one says that it lives.
func (l *life) wait(d time.Duration) {
	for ; d > 0; d -= longestStep {
		step := min(d, longestStep).Milliseconds()
		if l.cutOff != nil && l.now+step-l.cutAt > longestCut.Milliseconds() {
			l.reconnect()
		}
		l.now += step
		l.tracef("%d hours pass", step/3600_000)
		for _, n := range l.hosts() {
			n.drive()
			if n.id == l.invited {
				n.do(func(t *apply.Turn) error { return t.PublishHeartbeat(record.Runs) })
			}
			if l.faults&faultCompact != 0 && l.chance(2) {
				n.compact()
			}
		}
		l.settle()
	}
}

// cut cuts a host off, and its user goes on writing. If a host is cut off already, that one comes back, and may be revoked.
func (l *life) cut(n *simNode) {
	switch {
	case l.cutOff != nil && l.has(faultPolicy) && l.chance(2):
		l.revoke(l.cutOff)
		return
	case l.cutOff != nil || !l.has(faultPartition):
		l.reconnect()
		return
	}
	for _, o := range l.hosts() { // a power cut may lose the last second of what came from others (G4)
		if err := o.store.loop.Sync(); err != nil {
			l.failf("%s: %v", o.name, err)
		}
	}
	l.tracef("%s is cut off", n.name)
	l.cutOff, l.cutAt = n, l.now
	for i := range l.keys {
		l.blocked[i][n.id], l.blocked[n.id][i] = true, true
	}
	l.write(n, 2)
	l.settle()
	l.wait([]time.Duration{time.Hour, 8 * day}[l.rand.IntN(2)])
}

// reconnect ends a cut.
func (l *life) reconnect() {
	if l.cutOff == nil {
		return
	}
	l.tracef("%s is back", l.cutOff.name)
	for i := range l.blocked {
		clear(l.blocked[i])
	}
	l.cutOff = nil
	l.ledger.connect()
	l.settle()
}

// reboot cuts the power of a host, and starts it.
func (l *life) reboot(n *simNode) {
	n.crash()
	l.restart(n)
}

// joinLate starts the hosts that have never run. They get only what the chains still publish.
func (l *life) joinLate() {
	l.reconnect()
	for _, n := range l.nodes {
		if !n.joined {
			l.join(n)
			l.admit()
			l.settle()
		}
	}
}

// revoke revokes a host after all have met. The first host has the admin key, and the policy does not name the invited one.
func (l *life) revoke(n *simNode) {
	l.reconnect()
	if n.id == 0 || n.id == l.invited {
		return
	}
	l.tracef("%s is revoked", n.name)
	n.crash()
	l.revoked |= 1 << n.id
	p := l.policy.changed()
	p.revoked[n.id] = true
	l.publish(p)
	l.nodes[0].offer(p.text)
	l.nodes[0].drive()
	l.ledger.revoke(n.id, l.now)
	l.settle()
	l.nodes[0].checkCopies() // writes may lack entries now that no host has
}

// wrongClock starts a host with a clock that is off by a year. It meets the others and is told to compact. Then the clock is put right.
func (l *life) wrongClock(n *simNode) {
	if len(l.hosts()) < 2 {
		return // nobody could tell
	}
	l.reconnect()
	l.healing = true
	n.offset = []time.Duration{365 * day, 365 * day, -365 * day}[l.rand.IntN(3)]
	l.tracef("the clock of %s is off by %s", n.name, n.offset)
	l.reboot(n)
	for range 2 { // the second time a value that seems expired hides nothing any more
		l.meet()
		n.compact()
	}
	l.meet()
	n.offset = 0
	l.reboot(n)
	l.ledger.forgetShown(n.id)
	for path, changes := range l.ledger {
		for _, t := range changes { // a host whose clock is ahead drops its own copy of what seems expired
			t.doubtful = t.doubtful || t.expires != 0 && l.readsAlone(n, path)
		}
	}
}

// clockDoubt stands for the agent's comparison of clocks.
func (n *simNode) clockDoubt() string {
	if n.store.AgentTime().Sub(time.UnixMilli(n.sim.now)).Abs() > 5*time.Minute {
		return "the other hosts have another time"
	}
	return ""
}

// meet has every host sync with every other one that it reaches.
func (l *life) meet() {
	hosts := l.hosts()
	for _, a := range hosts {
		for _, b := range hosts {
			if a != b && !l.blocked[a.id][b.id] {
				a.sync(b.id, true)
				a.fetch(b.id)
				l.deliver()
			}
		}
		a.runEraser()
	}
}

// settle lets the hosts talk until each shows what the ledger says.
func (l *life) settle() {
	l.now += 4000 // messages of the event arrive, with the faults of the seed
	l.deliver()
	l.healing = true
	l.meet()
	for round := 0; l.wrong() != ""; round++ {
		if round == 12 {
			l.failf("%s", l.wrong())
		}
		l.now += 70_000 // past all back-offs
		for _, n := range l.hosts() {
			n.drive()
		}
		l.meet()
	}
	for _, n := range l.hosts() {
		l.ledger.saw(n.id, n.values(), l.now)
		n.flushTables()
	}
}

// wrong names a path at which a host does not show what the ledger says.
func (l *life) wrong() string {
	for _, n := range l.hosts() {
		values := n.values()
		for k, path := range l.model.paths {
			reads := l.policy.read[n.id][k]
			if reads && !l.ledger.permits(path, n.id, values[path], n.store.clock.Milli()) || !reads && values[path] != "" {
				return fmt.Sprintf("%s shows %.32q at %s\n%s%s", n.name, values[path], path, l.ledger.explain(path, l.now), l.history(path, l.hosts()))
			}
		}
	}
	return ""
}
