package crdtstore

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// simNode is a host: a disk, and while it is up a store whose turns the simulator makes.
type simNode struct {
	sim     *sim
	id      int
	name    string
	key     record.PublicKey
	disk    *memKV
	store   *Store
	joined  bool
	offset  time.Duration // of its wall clock
	boot    int64         // simulated time of its start
	boots   uint64
	stepped int // commits at the last check

	history, deletes time.Duration     // its settings; 0: the defaults
	flipped          bool              // a bit of its disk
	flushed          map[string][]byte // rows in its older tables, also deleted ones
	damage           *disk.Damage      // for its next start, which rebuilds the store

	writes  []*simWrite
	waiting []*apply.Write // of them, those that the store has not been given yet
	ingests []*simIngest
	others  []chan error // requests of which only the outcome matters
	old     *memKV       // an image to roll back to
	armed   int          // commits and syncs until the power fails in the middle of a turn, 0: not armed
	asks    int          // commits and syncs so far
	stays   bool         // its last compaction could not replace its chains
	keep    *int         // commits that survive a power cut, nil: any number

	promised  map[record.ID]bool // writes that it acknowledged on this disk
	texts     map[[32]byte]bool  // policies that it acknowledged
	handed    map[string]bool    // values that clients handed to it
	last      map[string]record.Version
	lastGen   uint64
	before    map[string]record.Version // last, at the beginning of the turns
	beforeGen uint64
	seen      map[record.ID]uint64 // write -> generation of the policy when its slots came
	agent     int64                // agent time when it was looked at last
	durable   int64                // agent time at the last acknowledgement
	watchers  []*simWatcher
	erased    simItems // that it has accepted
}

type simWrite struct {
	author int
	ops    []Op
	relay  *simRelay // nil: the host's own
	done   chan apply.Written
}

// again reports whether the write may have been there already when the host was asked for it.
func (w *simWrite) again() bool { return w.relay != nil && w.relay.given > 1 }

type simIngest struct {
	from int
	done chan apply.Ingested
}

// simDisk lets the model see what is committed.
type simDisk struct {
	*memKV
	n *simNode
}

func (d *simDisk) Commit(r *disk.Rows) error {
	if err := d.memKV.Commit(r); err != nil {
		return err
	}
	d.n.learn(r)
	return nil
}

type simClock struct{ n *simNode }

func (c simClock) Now() (time.Time, time.Duration) {
	now := c.n.sim.now
	return time.UnixMilli(now).Add(c.n.offset), time.Duration(now-c.n.boot) * time.Millisecond
}

// options returns the settings of the host, for a store on this disk.
func (n *simNode) options(d *memKV) Options {
	var invitation ed25519.PrivateKey
	if n.id == n.sim.invited {
		invitation = testKey("invitation")
	}
	sizes := apply.DefaultSizes // and small ones
	sizes.Window = cmp.Or(int(n.sim.seed%3*4), sizes.Window)
	sizes.SegmentFrom = cmp.Or(int(n.sim.seed%5/3*150), sizes.SegmentFrom)
	return Options{
		Network: n.sim.network, Key: testKey(n.name), Admins: n.sim.genesis.Admins, Name: n.name, Invitation: invitation,
		History: n.history, Deletes: n.deletes, PeerOrigins: 3, sizes: sizes,
		Clock: simClock{n}, Rand: &sharedReader{r: rand.NewChaCha8([32]byte{})}, kv: d, chunks: d.chunks,
	}
}

// start opens the store. It returns false when the power fails meanwhile.
func (n *simNode) start() bool {
	n.boot = n.sim.now
	n.boots++
	var src [32]byte
	binary.BigEndian.PutUint64(src[:], n.sim.seed)
	binary.BigEndian.PutUint64(src[8:], uint64(n.id))
	binary.BigEndian.PutUint64(src[16:], n.boots)
	n.disk.before = n.power
	n.disk.chunks.before = func() error { return n.power("chunk") }
	o := n.options(n.disk)
	o.Rand, o.kv, o.ClockDoubt = &sharedReader{r: rand.NewChaCha8(src)}, &simDisk{n.disk, n}, n.clockDoubt
	o.OnCommit, o.OnWants = n.announce, func() { n.sim.wake(n.id) }
	o.InUse = n.inUse
	o.damage, n.damage = n.damage, nil
	var s *Store
	err := died(func() (err error) {
		s, err = Open(o)
		return err
	})
	if err != nil {
		if !errors.Is(err, errPower) {
			n.sim.failf("%s does not start: %v", n.name, err)
		}
		n.disk = n.cut()
		n.armed = 0
		return false
	}
	n.store, n.stepped = s, -1
	n.noteOrders()
	if n.sim.life {
		s.LimitOrigins(0) // hours pass between its events
	} else {
		n.checkRestart()
	}
	return true
}

// died turns the panic of a step at which a test lets the process die into an error.
func died(fn func() error) (err error) {
	defer func() {
		if r := recover(); r == errPower {
			err = errPower
		} else if r != nil {
			panic(r)
		}
	}()
	return fn()
}

// power is asked before every commit and sync.
func (n *simNode) power(string) error {
	n.asks++
	if n.armed == 0 {
		return nil
	}
	n.armed--
	if n.armed > 0 {
		return nil
	}
	n.armed = -1
	return errPower
}

// drive makes turns until the host has nothing to do. False means that the power failed.
func (n *simNode) drive() {
	s := n.store
	if s == nil {
		return
	}
	n.before, n.beforeGen = n.last, n.lastGen
	for turns := 0; ; turns++ {
		if err := died(func() error { return n.step(turns) }); err != nil {
			if !errors.Is(err, errPower) {
				n.sim.failf("%s: a turn failed: %v", n.name, err)
			}
			n.crash()
			return
		}
		n.check()
		if !n.maintainChunks() {
			n.crash()
			return
		}
		if !s.loop.Due() && len(n.waiting) == 0 {
			break
		}
		if turns > 2000 {
			n.sim.failf("%s does not come to rest", n.name)
		}
	}
	n.collect()
}

// step makes a turn, sometimes of one write although more wait.
func (n *simNode) step(turn int) error {
	given := len(n.waiting)
	if (turn+int(n.boots))%2 == 0 {
		given = min(given, 1)
	}
	for _, w := range n.waiting[:given] {
		n.store.loop.Add(w)
	}
	n.waiting = n.waiting[given:]
	return n.store.loop.Step()
}

// collect reads the answers to what the host was asked.
func (n *simNode) collect() {
	for _, w := range n.writes {
		select {
		case r := <-w.done:
			n.acknowledged(w, r)
		default:
			n.sim.failf("%s did not answer a write", n.name)
		}
	}
	for _, in := range n.ingests {
		select {
		case r := <-in.done:
			if r.Err != nil {
				n.sim.failf("%s: ingest: %v", n.name, r.Err)
			}
			if r.Invalid != nil && in.from != n.sim.evil {
				n.sim.failf("%s: invalid block of an honest host: %v", n.name, r.Invalid)
			}
			if len(r.Missing) > 0 {
				n.sim.send(simMsg{from: n.id, to: in.from, kind: simAsk, digests: r.Missing})
			}
		default:
			n.sim.failf("%s did not answer an ingest", n.name)
		}
	}
	for _, done := range n.others {
		select {
		case err := <-done:
			if err != nil && n.sim.evil < 0 {
				n.sim.failf("%s: answer: %v", n.name, err)
			}
		default:
			n.sim.failf("%s did not answer", n.name)
		}
	}
	n.writes, n.ingests, n.others = nil, nil, nil
}

// crash cuts the power: of the commits since the last sync some reached the disk.
func (n *simNode) crash() {
	s := n.store
	n.store = nil
	for _, w := range n.writes { // some were answered before the power failed
		select {
		case r := <-w.done:
			n.noteAcknowledged(w, r)
		default:
		}
	}
	n.writes, n.waiting, n.ingests, n.others = nil, nil, nil, nil
	if err := s.loop.Close(); err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	n.armed = 0
	n.disk = n.cut()
	n.last = map[string]record.Version{}
	n.sim.tracef("crash %s", n.name)
}

// cut returns the disk after a power cut: some of the commits since the last sync, or as many as a test says.
func (n *simNode) cut() *memKV {
	keep := n.sim.rand.IntN(len(n.disk.commits) + 1)
	if n.keep != nil {
		keep = *n.keep
	}
	return n.disk.powerCut(keep)
}

// rollback starts the host from an old image.
func (n *simNode) rollback() {
	if n.store != nil {
		n.crash()
	}
	n.disk = n.old.powerCut(1 << 30)
	n.seen, n.promised = map[record.ID]uint64{}, map[record.ID]bool{}
	n.texts = map[[32]byte]bool{}
	n.agent, n.durable = 0, 0
	n.sim.model.lost[n.id] = true
	for id := range n.sim.model.acked {
		if !n.sim.heldAnywhere(id) { // it was only here, or with others who have not synced it yet
			delete(n.sim.model.acked, id)
		}
	}
	n.sim.tracef("rollback %s", n.name)
}

// learn shows the model what the host commits: blocks, entries, which slots it has.
func (n *simNode) learn(r *disk.Rows) {
	m := n.sim.model
	var blocks []*record.Block
	for k, v := range r.All() {
		if v == nil {
			continue
		}
		switch k[0] {
		case 'b':
			if b, err := record.ParseBlock(v); err == nil && b.Bundle != nil {
				blocks = append(blocks, b)
			}
		case 's':
			path, version, _ := schema.ParseSlotKey([]byte(k))
			s, err := view.Decode(path, version, v)
			if err == nil && s.State == view.Elsewhere {
				s.Data = make([]byte, s.At.Size)
				_, err = n.disk.chunks.ReadAt(contents.SegmentRef(s.At.Segment), s.Data, int64(s.At.At))
			}
			if err == nil && s.Has() {
				m.entry(s.Data)
			}
			if _, ok := n.seen[version.Write]; !ok && n.store != nil {
				n.seen[version.Write] = n.disk.counters().Generation
			}
		}
	}
	slices.SortFunc(blocks, func(a, b *record.Block) int { return bytes.Compare(a.Digest[:], b.Digest[:]) })
	for _, b := range blocks {
		for _, w := range b.Writes {
			m.wrote(w)
		}
	}
}

func (m *simModel) entry(data []byte) {
	if e, err := record.ParseEntry(slices.Clone(data)); err == nil {
		m.entries[e.ID()] = e
	}
	if e, _, id, err := record.ParseStub(slices.Clone(data)); err == nil && m.entries[id] == nil {
		m.entries[id] = e // expired when it was written: nobody ever sees its value
	}
}

func (m *simModel) wrote(w *record.Write) {
	id := w.ID()
	if m.writes[id] == nil {
		m.writes[id] = w
		m.order = append(m.order, id)
	}
}

// put asks the host to write.
func (n *simNode) put(ops []Op) {
	if n.store == nil {
		return
	}
	taken := slices.Clone(ops)
	if !n.upload(taken) {
		n.crash()
		return
	}
	req, err := n.store.loop.NewWrite(taken)
	for _, op := range taken {
		if op.Upload != nil {
			op.Upload.Close() // the request keeps its chunks
		}
	}
	if err != nil {
		return
	}
	for _, op := range ops {
		if !op.Delete {
			asked := simAsked{n.id, op.Path}
			n.sim.model.asked[string(op.Value)] = asked
			n.sim.model.asked[string(op.Value[:min(len(op.Value), len(valueMark)+16)])] = asked // as it is found on a disk
		}
	}
	n.writes = append(n.writes, &simWrite{n.id, ops, nil, req.Done})
	n.waiting = append(n.waiting, req)
}

// offer hands the host a policy, as SetPolicy does.
func (n *simNode) offer(text []byte) {
	if n.store == nil {
		return
	}
	p := n.sim.signed(text)
	if p == nil {
		return
	}
	set := apply.PolicyTask(p)
	n.others = append(n.others, set.Done)
	n.store.loop.Add(set)
}

// signed returns a text that the admin signed, nil otherwise. Every text is looked at once.
func (s *sim) signed(text []byte) *acl.Signed {
	p, seen := s.parsed[string(text)]
	if seen {
		return p
	}
	p, err := acl.ParseSigned(text)
	if err == nil {
		if _, ok := p.SignedBy(s.network, s.genesis.Admins); !ok {
			p = nil
		}
	}
	s.parsed[string(text)] = p
	return p
}
