package apply

import (
	"bytes"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
)

// A renewal replaces a value that expires by the same value with a later expiry. Backends that announce themselves make such writes
// all day, so other hosts spend as little on them as they can:
//
//   - The timer of the earlier expiry goes. It would cost a turn that loads all versions of the path and finds nothing to do.
//   - Durable watches get renewals with the next regular sync, or with the next real change. Otherwise each would cost a sync.

const (
	// holdAtMost ends the wait of a renewal if no regular sync comes, as in a long turn or on a full disk. The watches then sync.
	holdAtMost = 2 * syncWithin
	// renewalMargin is how long the replaced version must still last: a watcher that has it must not see it expire while its renewal waits.
	renewalMargin = holdAtMost + 3*time.Second
)

// noteRenewal looks at a path that shows a new version in place of the one before.
func (t *Turn) noteRenewal(p *pathState, before schema.Shown, shown *view.Slot) {
	old := p.find(before.Version)
	if old == nil || shown == nil || !before.Visible {
		return
	}
	prolongs := int64(old.Expires) > t.now && shown.Expires > old.Expires
	if !prolongs {
		return
	}
	t.rows.Delete(schema.TimerKey(int64(old.Expires), p.key))
	if int64(old.Expires)-t.now >= renewalMargin.Milliseconds() && t.sameValue(old, shown) {
		t.renewals++
	}
}

// sameValue reports whether two slots are known to have the same value and mode. Only small values are compared.
func (t *Turn) sameValue(a, b *view.Slot) bool {
	if a.State != view.Held || b.State != view.Held || a.Kind != b.Kind || a.Mode != b.Mode {
		return false
	}
	one, err := a.Read(t.read)
	if err != nil {
		return false
	}
	other, err := b.Read(t.read)
	return err == nil && bytes.Equal(one.Value, other.Value)
}

// onlyRenews reports whether every change in the turn's row of the feed is a renewal that can wait.
func (t *Turn) onlyRenews() bool { return t.renewals == len(t.feed) }
