package apply

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/clock"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// A host that came by an invitation is judged as if the policy named it (acl.Policy.WithHosts). What admits it are sightings:
// signed writes of one slot each, which spread and are stored and renewed as all writes are. They stand in blocks of their own,
// and a turn ends before the values of a host that they admit. So what such a host wrote is judged when it comes, and its
// entries need not be asked for again. A restore has nobody to ask, so it takes all sightings first (Foresee).

const (
	manyHosts     = 256                    // with fewer invited hosts, sightings are judged at once
	quietPerHost  = 200 * time.Microsecond // with more, when none has come for so long
	judgedWithin  = 10 * time.Second       // but after this time at the latest
	invitedEvery  = time.Hour              // how often is looked which hosts were away for too long; after a sleep they have as long to show up
	firstBlockFor = 6 * time.Hour          // after that a host shows another one, unless it knows that it may be away for longer
)

// Judge returns the policy of a text with the hosts that came by its invitations.
func (l *Loop) Judge(in *acl.Signed, texts []*acl.Signed) (*acl.Policy, error) {
	v := l.DB.View()
	defer v.Close()
	seen, err := l.storedSightings(v)
	return l.compile(in, texts, seen), err
}

func (l *Loop) compile(in *acl.Signed, texts []*acl.Signed, seen []record.Sighting) *acl.Policy {
	return acl.Compile(l.Network, in, texts).WithHosts(l.Network, seen, acl.Observer{Self: l.Self, Now: time.UnixMilli(l.Clock.Peak()).UTC(), Slept: l.Clock.Sleep().For})
}

// judgeInvited puts a policy with the present hosts in force, if they changed.
func (t *Turn) judgeInvited() error {
	l := t.loop
	l.invitedJudged, l.unjudged = t.now, unjudged{}
	l.storeSleep(t.rows)
	if len(t.policy.File().Invitations()) == 0 {
		return nil
	}
	seen, err := t.knownSightings()
	if err != nil {
		return err
	}
	p := l.compile(l.policies.InForce(), l.policies.Texts(), seen)
	if p.Judge() == t.policy.Judge() {
		l.enforce(p) // it knows later heartbeats
		return nil
	}
	stay, err := l.judgesNoRow(p)
	if err != nil {
		return err
	}
	t.putInForce(p, stay)
	return nil
}

// storeSleep stores the last sleep while it counts, so that a restart does not end the time in which others may show up.
func (l *Loop) storeSleep(r *disk.Rows) {
	if s := l.Clock.Sleep(); s.For > 0 {
		r.Set(schema.SleepKey, append(schema.U64(uint64(s.For.Milliseconds())), schema.U64(uint64(s.Woke))...))
	}
}

// loadSleep reads what storeSleep stored. Without it, hosts are only retired sooner.
func (l *Loop) loadSleep(v disk.View) error {
	row, _, err := v.Get(schema.SleepKey)
	if len(row) == 16 {
		l.Clock.SetSleep(clock.Sleep{For: time.Duration(binary.BigEndian.Uint64(row)) * time.Millisecond, Woke: int64(binary.BigEndian.Uint64(row[8:]))})
	}
	return err
}

// loadSynced reads what NoteSync stored.
func (l *Loop) loadSynced(v disk.View) error {
	row, _, err := v.Get(schema.SyncedKey)
	if len(row) == 8 {
		l.firstSync.Store(int64(binary.BigEndian.Uint64(row)))
	}
	return err
}

// Unsynced reports whether no complete sync was noted since the store was made, or since the sleep that still counts.
func (l *Loop) Unsynced() bool { return l.firstSync.Load() < max(l.born, l.Clock.Sleep().Woke) }

// EverSynced reports whether a complete sync was ever noted.
func (l *Loop) EverSynced() bool { return l.firstSync.Load() != 0 }

// NoteSync stores that there was a complete sync, so that a restart does not make the store Unsynced again.
func (t *Turn) NoteSync() error {
	t.loop.firstSync.Store(t.peak)
	t.rows.Set(schema.SyncedKey, schema.U64(uint64(t.peak)))
	return nil
}

// Missed reports whether this store cannot know of a host that was admitted at a time, by an invitation that ends at another, both in
// Unix milliseconds. The store was made after the end, or its agent was off at the admission. It has not synced since, and has nothing
// that another host began later.
func (l *Loop) Missed(at, end int64) bool {
	now, slept := l.Clock.Milli(), l.Clock.Sleep().For
	wasOff := slept > 0 && at >= now-(slept+clock.SleepFrom).Milliseconds()
	if at > end || end >= l.born && !wasOff || !l.Unsynced() {
		return false
	}
	for id := range l.Chains.Load().Ends {
		if id.Origin != l.Self && id.Began() > at && id.Began() <= now {
			return false
		}
	}
	return true
}

// MadeAfter reports whether an admission is dated within its invitation, and this store was made after that had ended.
func (l *Loop) MadeAfter(at, end int64) bool { return at <= end && end < l.born }

// judgesNoRow reports whether a policy adds hosts to the one in force and nothing else, and no writes of them are held. Then there
// is nothing to judge again: a host that joins costs the same, however much is stored.
func (l *Loop) judgesNoRow(p *acl.Policy) (bool, error) {
	hosts, only := p.HostsSince(l.Policy())
	if !only || slices.Contains(hosts, l.Self) {
		return false, nil
	}
	v := l.DB.View()
	defer v.Close()
	_, complete, err := v.Get(schema.UnknownAuthorKey(nil))
	if err != nil || !complete {
		return false, err
	}
	for _, k := range hosts {
		if _, wrote, err := v.Get(schema.UnknownAuthorKey(k[:])); err != nil || wrote {
			return false, err
		}
	}
	return true, nil
}

// noteUnknownAuthor notes that a write is held whose author the policy does not know.
func (t *Turn) noteUnknownAuthor(author record.PublicKey, tags []record.Tag) {
	if !t.policy.Known(author) && !record.IsSighting(tags) {
		t.rows.Set(schema.UnknownAuthorKey(author[:]), nil)
	}
}

// unjudged is the sightings that the policy does not have yet. Judging them takes time for every host that ever came, so among many hosts
// they are collected until no more come. A new host would otherwise need time in the square of their number.
type unjudged struct {
	admitted   map[record.PublicKey]bool // hosts with an admission among them
	first, due int64                     // agent time at which the first came, and at which to judge, Unix milliseconds; 0: there are none
}

// noteSighting has a new sighting judged, at once unless there are many hosts.
func (t *Turn) noteSighting(w *record.Write, slot record.Slot) {
	l, u := t.loop, &t.loop.unjudged
	seen, ok := record.SightingOf(l.Network, w.Author, w.HLC, slot)
	if ok && l.sightings != nil {
		l.sightings.add(seen)
	}
	if ok && seen.By != seen.Host {
		if u.admitted == nil {
			u.admitted = make(map[record.PublicKey]bool)
		}
		u.admitted[seen.Host] = true
	}
	hosts := len(t.policy.Guests())
	if hosts < manyHosts || w.Author == l.Self || !l.isRunning() {
		l.invitedJudged = 0
		return
	}
	u.first = cmp.Or(u.first, t.now)
	u.due = min(t.now+(time.Duration(hosts)*quietPerHost).Milliseconds(), u.first+judgedWithin.Milliseconds())
}

// invitedDue reports whether this turn is for judging the invited hosts. A task may rely on all sightings before it.
func (t *Turn) invitedDue() bool {
	l := t.loop
	due := l.unjudged.due
	return t.now-l.invitedJudged >= invitedEvery.Milliseconds() || due != 0 && (due <= t.now || len(l.queue.tasks) > 0)
}

// waitsForAdmission reports whether a block has values of a host that an unjudged sighting may admit. If so, the next turn judges.
func (t *Turn) waitsForAdmission(b *record.Block) bool {
	if b.Bundle == nil || !t.loop.unjudged.admitted[b.Origin] || t.policy.Known(b.Origin) || b.OnlySightings() {
		return false
	}
	t.loop.invitedJudged = 0
	return true
}

// FirstBlock returns a block that shows the invitation of this host and that it lives. It makes one unless the last is recent: each
// costs all hosts a chain.
func (t *Turn) FirstBlock() ([]byte, error) {
	l := t.loop
	g, _ := t.policy.Guest(l.Self)
	if age := t.now - l.firstBlockAt; l.firstBlock != nil && age >= 0 && age < max(firstBlockFor, g.Away()/4).Milliseconds() {
		return l.firstBlock, nil
	}
	w, err := t.admissionToShow(g)
	if err != nil || w == nil {
		return nil, err
	}
	err = t.beginChainWith(w)
	return l.firstBlock, err
}

// PublishAdmission publishes that the invitation which this host has now admits it.
func (t *Turn) PublishAdmission() error {
	w, err := t.signAdmission()
	if err != nil {
		return err
	}
	return t.beginChainWith(w)
}

// beginChainWith makes the first block that this host shows from now on.
func (t *Turn) beginChainWith(admission *record.Write) (err error) {
	l := t.loop
	if err := t.EndChain(); err != nil {
		return err
	}
	l.firstBlock, err = t.publishWithoutEntries(admission, t.heartbeat(record.Runs))
	l.firstBlockAt = t.now
	return err
}

// admissionToShow returns an admission of this host, or nil if it has none. A member whose invitation was removed, or replaced by one
// that cannot admit it, repeats the admission that it came by: new hosts need that to trust it.
func (t *Turn) admissionToShow(g acl.Guest) (*record.Write, error) {
	l := t.loop
	if l.Invitation == nil {
		return t.storedAdmission(g)
	}
	key := record.KeyOf(l.Invitation)
	i, known := t.policy.File().Invitation(key)
	ended := t.policy.Revoked(key) || known && t.now > i.Until.UnixMilli()
	if len(g.By) > 0 && !g.CameBy(key) && ended {
		return t.storedAdmission(g)
	}
	return t.signAdmission()
}

// signAdmission signs the admission of this host with its invitation.
func (t *Turn) signAdmission() (*record.Write, error) {
	l := t.loop
	seen, err := l.storedSightings(t.view)
	if err != nil {
		return nil, err
	}
	admission := record.Sighting{By: record.KeyOf(l.Invitation), Host: l.Self, At: record.HLCFromMilli(t.now)}
	if i := slices.IndexFunc(seen, func(o record.Sighting) bool {
		return o.By == admission.By && o.Host == l.Self && o.At < admission.At // else the clock was ahead
	}); i >= 0 {
		admission = seen[i] // the invitation may have ended since
	}
	w := admission.Write(l.Network)
	w.Sign(l.Invitation, l.Network)
	return w, nil
}

// storedAdmission looks in the blocks of this host for an admission that counts. It is among the first, also after a compaction.
func (t *Turn) storedAdmission(g acl.Guest) (found *record.Write, err error) {
	l := t.loop
	counts := func(w *record.Write) bool {
		seen, ok := record.SightingOf(l.Network, w.Author, w.HLC, w.Slots[0])
		admits := func(i acl.Invitation) bool { return i.Key == seen.By && seen.At.Milli() <= i.Until.UnixMilli() }
		return ok && seen.Host == l.Self && slices.ContainsFunc(g.By, admits)
	}
	err = t.view.Scan(schema.OriginPrefix(l.Self), nil, false, func(key, _ []byte) (bool, error) {
		_, _, digest, _ := schema.ParseChainKey(key)
		raw, there, err := t.view.Get(schema.BlockKey(digest))
		if err != nil || !there {
			return err == nil, err
		}
		b, err := record.ParseBlock(bytes.Clone(raw))
		if err != nil || b.Bundle == nil || !b.OnlySightings() {
			return err == nil, err
		}
		if i := slices.IndexFunc(b.Writes, counts); i >= 0 {
			found = b.Writes[i]
		}
		return found == nil, nil
	})
	return found, err
}

// PublishHeartbeat publishes that this host lives, and whether its agent stops.
func (t *Turn) PublishHeartbeat(p record.Pulse) error {
	_, err := t.publishWithoutEntries(t.heartbeat(p))
	return err
}

// heartbeat repeats the name that the host has: earlier releases go by the last one.
func (t *Turn) heartbeat(p record.Pulse) *record.Write {
	l, now := t.loop, t.peak
	g, _ := t.policy.Guest(l.Self)
	if last := g.Seen.UnixMilli(); now <= last && last < now+time.Second.Milliseconds() {
		now = last + 1 // the later of two must count
	}
	sign := record.Heartbeat(l.Self, cmp.Or(g.Name, l.Name), now, p)
	return sign.Write(l.Network)
}

// publishWithoutEntries makes a block of sightings, or of an order.
func (t *Turn) publishWithoutEntries(writes ...*record.Write) ([]byte, error) {
	b, err := t.MakeBlock(writes)
	if err != nil {
		return nil, err
	}
	t.out = append(t.out, record.Outgoing{Block: b.Raw})
	for _, w := range writes {
		if err := t.write(w, false, nil); err != nil {
			return nil, err
		}
	}
	return b.Raw, nil
}
