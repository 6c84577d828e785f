package lives

import (
	"cmp"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/test/wire"
)

// troubleKind is something that can happen to hosts.
type troubleKind string

const (
	hostOff       troubleKind = "a host is off"
	hostReboots   troubleKind = "a host reboots"
	hostJoins     troubleKind = "a host joins"
	agentRestart  troubleKind = "an agent restarts"
	networkCut    troubleKind = "the network is cut"
	slowServices  troubleKind = "calls of services are delayed"
	servicesOff   troubleKind = "the services of a host are stopped"
	appsDead      troubleKind = "the applications of a host are dead"
	localEdit     troubleKind = "a file is edited locally"
	maintenance   troubleKind = "a host is marked for maintenance"
	slowStart     troubleKind = "applications come up only after their timeout"
	servicesTrial troubleKind = "a host tries a services file"
)

var troubleKinds = []troubleKind{
	hostOff, hostOff, hostOff, hostReboots, hostReboots, agentRestart, agentRestart, networkCut, networkCut, slowServices, appsDead, appsDead, localEdit,
}

// isMild reports whether a host still counts as healthy, so that a good change must succeed.
func (k troubleKind) isMild() bool {
	return k != hostOff && k != networkCut && k != appsDead && k != maintenance && k != servicesOff && k != slowStart
}

// silences reports whether the host does not answer some others.
func (k troubleKind) silences() bool { return k.stopsAgent() || k == networkCut }

// stopsAgent reports whether the host's agent does not run.
func (k troubleKind) stopsAgent() bool { return k == hostOff || k == hostReboots || k == agentRestart }

// forever is the end of a trouble that lasts until the operator ends it.
const forever = 24 * time.Hour

// trouble is one of a kind. Its times are those of the logbook: first the planned ones, and then the real ones.
type trouble struct {
	kind        troubleKind
	nodes       []*node // for a cut, one of its sides
	from, until time.Duration
	aims        bool         // it hits the host whose command ran last, which often is the canary
	awaits      func() *node // returns its host once it is to begin; nil: it has its time
	edited      *app         // by a local edit
	luck        luck
	end         func() // nil: it has not begun
}

// touches reports whether the trouble was in force on a host at some time within a span.
func (t *trouble) touches(n *node, from, until time.Duration) bool {
	return slices.Contains(t.nodes, n) && t.from <= until && from <= t.until
}

// troubles makes them happen on time.
type troubles struct {
	*estate
	kinds  []troubleKind // those of this seed
	agenda []*trouble    // those that have not ended
	begun  []*trouble
	driver *node // on which the operator types in this chapter; no trouble hits it
}

// plan adds a trouble that begins after a delay.
func (ts *troubles) plan(l luck, delay time.Duration) {
	kind := oneOf(l, ts.kinds...)
	if len(ts.members()) < len(ts.nodes) && l.percent(40) {
		kind = hostJoins
	}
	t := &trouble{kind: kind, from: ts.book.now() + delay, luck: newLuck(l.Uint64(), 0)}
	length := oneOf(l, 8*time.Second, 30*time.Second, forever, forever)
	others := those(ts.members(), func(n *node) bool { return n != ts.driver && n.role != "" })
	if len(others) == 0 {
		return
	}
	t.nodes = []*node{oneOf(l, others...)}
	if slices.ContainsFunc(t.nodes[0].apps, func(a *app) bool { return a.lock }) && l.percent(20) {
		kind, t.kind = maintenance, maintenance
	}
	t.aims = delay > 0 && kind != hostJoins && kind != slowServices && kind != maintenance && l.percent(50)
	some := those(others, func(n *node) bool { return n == t.nodes[0] || l.percent(40) })
	switch kind {
	case hostReboots:
		length = 5 * time.Second
	case agentRestart:
		t.nodes, length = some, oneOf(l, 0, time.Second, 3*time.Second)
	case localEdit:
		length = 12 * time.Second // mirrors look every ten seconds here
	case hostJoins:
		t.nodes, length = those(ts.nodes, func(n *node) bool { return n.late }), 0
	case networkCut:
		t.nodes = some
	case slowServices:
		t.nodes = those(ts.members(), func(n *node) bool { return slices.ContainsFunc(n.apps, func(a *app) bool { return a.service }) })
	default:
	}
	t.until = t.from + length
	if len(t.nodes) > 0 && !slices.ContainsFunc(ts.agenda, t.clashes) {
		ts.agenda = append(ts.agenda, t)
	}
}

// afflict begins a trouble at once.
func (ts *troubles) afflict(kind troubleKind, length time.Duration, nodes ...*node) *trouble {
	t := &trouble{kind: kind, nodes: nodes, until: ts.book.now() + length}
	ts.agenda = append(ts.agenda, t)
	ts.advance(t)
	return t
}

// ambush plans a trouble for the host that is the next to restart a program. It begins some time after the start of that command.
func (ts *troubles) ambush(kind troubleKind, length time.Duration, p *program, delay time.Duration) {
	now := ts.book.now()
	awaits := func() *node {
		for _, r := range ts.book.since(now) {
			if r.app.program == p && r.command == restartCommand && r.at+delay <= ts.book.now() {
				return r.app.node
			}
		}
		return nil
	}
	ts.agenda = append(ts.agenda, &trouble{kind: kind, from: now + tick/2, until: now + tick/2 + length, awaits: awaits})
}

// aim turns a trouble to the host whose command ran last, if that is free for it.
func (ts *troubles) aim(t *trouble) {
	runs := ts.book.all()
	if len(runs) == 0 {
		return
	}
	aimed := &trouble{kind: t.kind, nodes: []*node{runs[len(runs)-1].app.node}}
	isInTheWay := func(other *trouble) bool { return other != t && aimed.clashes(other) }
	if aimed.nodes[0] != ts.driver && !slices.ContainsFunc(ts.agenda, isInTheWay) {
		t.nodes = aimed.nodes
	}
}

// clashes reports whether two troubles would switch the same thing.
func (t *trouble) clashes(other *trouble) bool {
	ofFleet := func(k troubleKind) bool { return k == networkCut || k == slowServices }
	if ofFleet(t.kind) || ofFleet(other.kind) {
		return t.kind == other.kind
	}
	return slices.ContainsFunc(t.nodes, func(n *node) bool { return slices.Contains(other.nodes, n) })
}

func (t *trouble) due() time.Duration {
	if t.end == nil {
		return t.from
	}
	return t.until
}

// pass lets some time pass, or less if done is closed.
func (ts *troubles) pass(limit time.Duration, done <-chan struct{}) {
	for end := ts.book.now() + limit; ; {
		slices.SortStableFunc(ts.agenda, func(a, b *trouble) int { return cmp.Compare(a.due(), b.due()) })
		next := end
		if len(ts.agenda) > 0 {
			next = min(end, ts.agenda[0].due())
		}
		select {
		case <-done:
			return
		case <-time.After(next - ts.book.now()):
		}
		if next == end {
			return
		}
		ts.advance(ts.agenda[0])
	}
}

// endAll ends the troubles that have begun, and drops the others.
func (ts *troubles) endAll() {
	for _, t := range those(ts.agenda, func(t *trouble) bool { return t.end != nil }) {
		ts.advance(t)
	}
	ts.agenda = nil
}

// advance begins or ends a trouble.
func (ts *troubles) advance(t *trouble) {
	if t.end == nil && t.awaits != nil {
		n := t.awaits()
		if n == nil {
			t.from, t.until = t.from+tick, t.until+tick
			return
		}
		t.nodes = []*node{n}
	}
	if t.end == nil && t.aims {
		ts.aim(t)
	}
	var names []string
	for _, n := range t.nodes {
		names = append(names, n.name)
	}
	if t.end == nil {
		ts.book.note("BEGIN %s: %v", t.kind, names)
		ts.seen.add("event", string(t.kind))
		t.from = ts.book.now()
		ts.begun = append(ts.begun, t)
		t.end = ts.begin(t)
		return
	}
	ts.book.note("END %s: %v", t.kind, names)
	t.end()
	t.until = max(t.from, ts.book.now())
	if t.kind == localEdit {
		t.until += 12 * time.Second // the operator cannot end it early
	}
	ts.agenda = those(ts.agenda, func(other *trouble) bool { return other != t })
}

// begin causes a trouble, and returns what ends it.
func (ts *troubles) begin(t *trouble) (end func()) {
	n := t.nodes[0]
	switch t.kind {
	case hostOff, hostReboots:
		n.halt()
		return func() { ts.boot(n) }
	case agentRestart:
		forEach(t.nodes, (*node).stopAgent)
		return func() { forEach(t.nodes, (*node).startAgent) }
	case servicesOff:
		n.haltServices()
		return func() { ts.startServices(n) }
	case networkCut:
		return ts.cutOff(t.nodes)
	case slowServices:
		return delayCalls(t.luck, t.nodes)
	case appsDead:
		ts.machinery.with(func() { ts.machinery.dead[n] = true })
		return func() { ts.machinery.with(func() { delete(ts.machinery.dead, n) }) }
	case slowStart:
		set := func(slow bool) {
			ts.machinery.with(func() { forEach(t.nodes, func(n *node) { ts.machinery.sluggish[n] = slow }) })
		}
		set(true)
		return func() { set(false) }
	case maintenance:
		mark := n.lockPrefix() + "/" + n.name + "/maintenance"
		ts.nodes[0].run("put", mark, "yes")
		return func() { ts.nodes[0].run("rm", mark) }
	case hostJoins:
		ts.install(n)
	case localEdit:
		t.edited = cmp.Or(t.edited, oneOf(t.luck, n.apps...))
		ts.edit(t.luck, t.edited)
	}
	return func() {}
}

func (ts *troubles) cutOff(side []*node) (heal func()) {
	links := map[wire.Link]bool{}
	for _, a := range ts.nodes {
		for _, b := range ts.nodes {
			links[wire.Link{From: a.place, To: b.place}] = slices.Contains(side, a) != slices.Contains(side, b)
		}
	}
	ts.network.Set(links, 0)
	return func() { ts.network.Set(nil, 0) }
}

// delayCalls delays the answers to about half of the kinds of calls, so that others overtake them.
func delayCalls(l luck, nodes []*node) (end func()) {
	salt, delay := l.IntN(32), oneOf(l, 500*time.Millisecond, time.Second, 2*time.Second)
	lag := func(call string) time.Duration {
		return delay * time.Duration(crc32.ChecksumIEEE([]byte(call))>>salt&1)
	}
	forEach(nodes, func(n *node) { n.lag.Store(&lag) })
	return func() { forEach(nodes, func(n *node) { n.lag.Store(nil) }) }
}

func forEach(nodes []*node, do func(*node)) {
	for _, n := range nodes {
		do(n)
	}
}

// editLocally edits a file of an application at once.
func (h *history) editLocally(a *app) {
	t := &trouble{kind: localEdit, nodes: []*node{a.node}, until: h.book.now() + 12*time.Second, edited: a, luck: h.luck}
	h.agenda = append(h.agenda, t)
	h.advance(t)
}

// edit changes a file behind the back of its mirror.
func (ts *troubles) edit(l luck, a *app) {
	names := those(a.files().names(), func(name string) bool { return !strings.HasSuffix(name, "/") && !strings.HasSuffix(name, leaseName) })
	if len(names) == 0 {
		return
	}
	name, how := oneOf(l, names...), oneOf(l, "chmod", "overwrite", "remove")
	file := filepath.Join(a.dir, name)
	var err error
	switch how {
	case "chmod":
		err = os.Chmod(file, 0o666)
	case "overwrite":
		err = os.WriteFile(file, []byte("edited"), 0o644)
	case "remove":
		err = os.Remove(file)
	}
	ts.book.note("%s %s/%s: %v", how, a, name, err) // the mirror may just have removed the file
}
