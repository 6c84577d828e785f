package apply

import (
	"fmt"
	"maps"
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// An order to erase is a write by an admin key, and is stored like any write that nobody may read. This file accepts orders, and keeps
// them published. An acceptance changes no slot and nothing that is shown: it only adds to the items by which later turns and all
// readers know an erased slot. erase.go drops the entries.

// orders is what the loop knows of the orders, beside the accepted items.
type orders struct {
	waiting []erasure.Order // held, signed by a present admin, and not accepted
	// withheld is how many slots of orders Counters.Withheld includes. Earlier releases count them, and lower the counter when they drop one.
	withheld int64
}

// Erasures returns the items of all accepted orders. A slot becomes void only after its item is there.
func (l *Loop) Erasures() *erasure.Set { return l.erasures.Load() }

// loadOrders reads the accepted orders, and finds those that an earlier run or release has left waiting.
func (l *Loop) loadOrders(v disk.View) error {
	accepted, err := schema.ReadAccepted(v)
	if err != nil {
		return err
	}
	l.erasures.Store(erasure.NewSet(itemsOf(accepted)))
	err = l.findOrders(v)
	if len(l.orders.waiting) > 0 {
		l.wakeAt(l.Clock.Milli())
	}
	return err
}

func itemsOf(orders []erasure.Order) (items []erasure.Item) {
	for _, o := range orders {
		items = append(items, o.Items...)
	}
	return items
}

// findOrders lists the waiting orders from their slots, after a start or a handover. The block rule has checked their signatures.
func (l *Loop) findOrders(v disk.View) error {
	admins := l.policies.Admins()
	writes := map[record.ID][]*view.Slot{}
	err := schema.ScanSlots(v, erasure.Range(), nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		if admins.Has(s.Author) {
			writes[s.Version.Write] = append(writes[s.Version.Write], s)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	l.orders.waiting = nil
	for _, id := range slices.SortedFunc(maps.Keys(writes), compareIDs) {
		_, accepted, err := v.Get(schema.AcceptedKey(id))
		if err != nil {
			return err
		}
		if w := writeOf(writes[id]); !accepted && w.ID() == id { // else some of its slots are no items
			l.noteOrder(w, id)
		}
	}
	return nil
}

// writeOf returns the write that has these slots and no others.
func writeOf(slots []*view.Slot) *record.Write {
	slices.SortFunc(slots, func(a, b *view.Slot) int { return a.Version.Compare(b.Version) })
	w := &record.Write{Author: slots[0].Author, HLC: slots[0].Version.HLC}
	for _, s := range slots {
		w.Slots = append(w.Slots, record.Slot{Entry: s.Entry, Tags: s.Tags})
	}
	return w
}

// noteOrder has a new write wait for its acceptance, if it is an order of a present admin. Those of other keys take no memory.
func (l *Loop) noteOrder(w *record.Write, id record.ID) {
	items := erasure.ItemsOf(l.Network, w)
	if items != nil && l.policies.Admins().Has(w.Author) {
		l.orders.waiting = append(l.orders.waiting, erasure.Order{ID: id, Author: w.Author, At: w.HLC, Items: items})
	}
}

// dueAt returns the agent time from which all floors are due. Before then a put, which is dated above the floor, would not be shown (G3).
// A single may have any date: a stolen key may have postdated its write.
func dueAt(items []erasure.Item) (ms int64) {
	for _, i := range items {
		if i.IsFloor() {
			ms = max(ms, i.Version.HLC.Milli()-view.DueAhead.Milliseconds())
		}
	}
	return ms
}

// acceptOrders accepts the waiting orders whose floors are due. The rest of the turn still goes by the earlier items.
func (t *Turn) acceptOrders() {
	l := t.loop
	var later []erasure.Order
	for _, o := range l.orders.waiting {
		if due := dueAt(o.Items); due > t.now {
			later = append(later, o)
			l.wakeAt(due)
			continue
		}
		t.rows.Set(schema.AcceptedKey(o.ID), schema.EncodeAccepted(o))
		l.Log.Info("order to erase accepted", "signer", o.Author.String(), "signed", o.At.Time().UTC(), "items", len(o.Items))
		if items := t.newItems(o.Items); len(items) > 0 {
			t.accepted = append(t.accepted, items...)
			t.requestRewrite() // even without a slot: the files may have versions that have left the history
		}
	}
	l.orders.waiting = later
}

func (t *Turn) newItems(items []erasure.Item) []erasure.Item {
	return slices.DeleteFunc(slices.Clone(items), t.erased.Items.Implies)
}

// publishErasures lets others learn what a committed turn has accepted and erased. Paths are opened before their items appear, so
// nobody takes an item for finished that has not been begun.
func (t *Turn) publishErasures() {
	l := t.loop
	l.Open.update(t.looked)
	var paths []record.Tag
	for _, i := range slices.Backward(t.accepted) { // descending, see Turn.path
		if !l.known.isNew(i.Path) {
			paths = append(paths, i.Path)
			l.Wants.LookAgain(missing.Look{Path: i.Path}) // ends the wants, and the waits of writes
		}
	}
	l.Open.add(append(paths, t.replaced...))
	if len(t.accepted) > 0 {
		l.erasures.Store(l.Erasures().With(t.accepted))
	}
}

// PublishOrder publishes and accepts an order whose form and signature are checked.
func (t *Turn) PublishOrder(w *record.Write) error {
	held, err := t.hasSlot(w.Slots[0].PathKey(), record.Version{HLC: w.HLC, Write: w.ID()})
	if err != nil {
		return err
	}
	items := erasure.ItemsOf(t.loop.Network, w)
	if refusal := t.mayOrder(w.Author, items); refusal != nil {
		return t.Refuse(refusal)
	}
	if held {
		t.then = func() {} // its block may not be synced yet
		return nil
	}
	shown, err := t.endsShown(t.newItems(items))
	if err != nil {
		return err
	}
	if !shown.IsZero() {
		return t.Refuse(fmt.Errorf("%w: the order would erase version %s, which this agent shows", ErrPrecondition, shown))
	}
	_, err = t.publishWithoutEntries(w)
	return err
}

// mayOrder returns why this agent publishes no such order now.
func (t *Turn) mayOrder(author record.PublicKey, items []erasure.Item) error {
	if err := t.mayPublish(); err != nil {
		return err
	}
	switch {
	case !t.loop.policies.Admins().Has(author):
		return fmt.Errorf("erase as %s, which is not an admin key: %w", author, ErrDenied)
	case dueAt(items) > t.now:
		return fmt.Errorf("%w: the order names a version that is dated more than %s ahead of this agent", ErrPrecondition, view.DueAhead)
	case t.loop.full == withoutSpace: // like a user's delete
		return t.loop.errFull()
	}
	return nil
}

// endsShown returns a version that a path shows and that the items would take away, or zero.
func (t *Turn) endsShown(items []erasure.Item) (none record.Version, err error) {
	set, rules := erasure.NewSet(items), t.rules()
	for _, i := range slices.Backward(items) { // descending, see Turn.path
		p, err := t.path(i.Path, false)
		if err != nil {
			return none, err
		}
		shown, err := t.pick(p, func(slots []*view.Slot) *view.Slot { return view.Resolve(slots, rules).Shown })
		if err != nil {
			return none, err
		}
		if shown == nil || !set.Ends(p.key, shown.Version) {
			continue
		}
		value, err := t.versionOfValue(shown)
		if err != nil || !value.IsZero() || set.Covers(p.key, shown.Version) {
			return shown.Version, err
		}
	}
	return none, nil
}

// repeatOrders publishes again the accepted orders of a replaced block that stand nowhere else. Its origin may have left them out on purpose.
func (t *Turn) repeatOrders(b *record.Block, published func(record.ID) bool) error {
	var again []*record.Write // a part of one block fits into one
	for _, w := range b.Writes {
		if w.Sig == nil || !erasure.IsItem(w.Slots[0].Tags) || published(w.ID()) {
			continue
		}
		_, accepted, err := t.view.Get(schema.AcceptedKey(w.ID()))
		if err != nil {
			return err
		}
		if accepted {
			again = append(again, w)
		}
	}
	if len(again) == 0 {
		return nil
	}
	_, err := t.MakeBlock(again)
	return err
}

// countOrderSlot notes that a slot has come, or with -1 that it has gone, if it belongs to an order.
func (l *Loop) countOrderSlot(s *view.Slot, by int64) {
	if !s.Own && erasure.IsItem(s.Tags) {
		l.orders.withheld += by
	}
}
