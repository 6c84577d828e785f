package apply

import (
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// An agent keeps what it wrote or relayed even if it may not read the path, and drops it when a reader would. But it does not judge such
// a path when others write there: that would take a scan for each write, on every host. So Loop.written lists the paths whose newest
// version is such an entry. The first write above it has the path judged, which sets the timer for the end of its history.

// replaceWritten loads the path of a new slot that this agent may not read, if the slot may replace an entry of its own. The history of
// that entry counts from now, like that of a version that was shown.
func (t *Turn) replaceWritten(s *view.Slot) error {
	if s.Erased || !t.loop.written.has(s.PathKey()) || !t.policy.Allowed(s.Author, s.Tags, s.Version) {
		return nil
	}
	rules := t.rules()
	p, top, err := t.top(s.PathKey(), rules)
	if err != nil {
		return err
	}
	if top != nil && rules.WrittenOnly(top) && top.Version.Compare(s.Version) < 0 {
		t.noteHidden(p, top.Version)
	}
	return nil
}

// keepWritten notes whether the newest version of a path is an entry that this agent only keeps for others, and lets that expire.
func (t *Turn) keepWritten(p *pathState) error {
	s := p.result.Written
	if s == nil {
		t.loop.written.remove(p.key)
		return nil
	}
	t.loop.written.add(p.key)
	if err := t.load(s); err != nil {
		return err
	}
	switch {
	case !s.HasTTL() || s.State == view.Stub:
	case s.Over(t.now):
		return t.expire(s)
	default:
		p.result.Release = append(p.result.Release, int64(s.Expires))
	}
	return nil
}

// writtenScan fills Loop.written at the start. It gets the slots of one path, the oldest first.
type writtenScan struct {
	newest   *view.Slot // of those that this agent only keeps for others; nil: none
	replaced bool
}

func (w *writtenScan) add(t *Turn, r *view.Rules, s *view.Slot) error {
	if r.WrittenOnly(s) && r.Allowed(s) {
		*w = writtenScan{newest: s}
		return t.load(s)
	}
	w.replaced = w.replaced || (w.newest != nil && r.Replaces(s, w.newest))
	return nil
}

// endPath has the path judged if its entry needs a timer, because earlier releases set none.
func (w *writtenScan) endPath(l *Loop, key record.Tag) {
	if w.newest == nil {
		return
	}
	l.written.add(key)
	if w.replaced || (w.newest.HasTTL() && w.newest.State != view.Stub) {
		l.Wants.LookAgain(missing.Look{Path: key})
	}
	*w = writtenScan{}
}
