package apply

import (
	"errors"
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// A damaged entry is one missing value, and stops no turn. Whoever meets it calls Suspect. The turn that judges its path then
// forgets the entry: the slot that the path shows becomes view.Lost, any other one Absent. Either is fetched like an entry that never
// came.

// Suspect has a later turn read the entry of a slot again.
func (l *Loop) Suspect(s *view.Slot) {
	l.Wants.LookAgain(missing.Look{Path: s.PathKey(), Version: s.Version})
	l.Wake()
}

// load notes what the entry of a slot says. If that is damaged, the slot stays unknown, and so counts as a value.
func (t *Turn) load(s *view.Slot) error { return t.unlessDamaged(s, s.Load(t.read)) }

// unlessDamaged returns the error of reading the entry of a slot, or nil if it says that the entry is damaged.
func (t *Turn) unlessDamaged(s *view.Slot, err error) error {
	if !errors.Is(err, disk.ErrCorrupt) {
		return err
	}
	if !s.Damaged {
		s.Damaged = true
		t.loop.Suspect(s)
	}
	return nil
}

// reread checks the entry of a suspect slot. A lost one counts again if its file is back.
func (t *Turn) reread(p *pathState, s *view.Slot) error {
	switch {
	case s == nil || !s.Has():
		return nil
	case s.State != view.Lost:
		_, err := s.Read(t.read)
		return t.unlessDamaged(s, err)
	case !s.InSegment():
		return nil
	}
	data, err := contents.ReadAt(t.loop.Chunks, s.At)
	if err != nil && !errors.Is(err, disk.ErrCorrupt) {
		return err
	}
	r := &record.Received{Raw: data}
	if e, _, _ := r.As(s.Entry); e != nil {
		return t.deliver(p, s, r)
	}
	if t.loop.segments.all[s.At.Segment].withdrawn() { // the file has to go
		err := t.free(s, false)
		s.At, s.Changed = view.Place{}, true
		return err
	}
	return nil
}

// forgetDamaged forgets the damaged entries of the judged paths.
func (t *Turn) forgetDamaged() error {
	affected := make(map[record.Tag]*pathState)
	for _, p := range t.paths {
		if !p.judged {
			continue
		}
		if shown := p.result.Shown; shown != nil {
			if err := t.load(shown); err != nil {
				return err
			}
		}
		for _, s := range p.slots {
			if s.Damaged || s.State == view.Lost && (s != p.result.Shown || s.Path == "") {
				affected[p.key] = p
			}
		}
	}
	if len(affected) == 0 {
		return nil
	}
	rows, err := t.viewRowsOf(affected)
	if err != nil {
		return err
	}
	for _, key := range sortedKeys(affected) {
		if err := t.forgetDamagedOf(affected[key], rows[key]); err != nil {
			return err
		}
	}
	return nil
}

// viewRowsOf returns the view rows of paths, and gives the paths their names. A path whose only entry is damaged has its name
// nowhere else, so all view rows are read once for all such paths.
func (t *Turn) viewRowsOf(paths map[record.Tag]*pathState) (map[record.Tag]schema.Shown, error) {
	rows := make(map[record.Tag]schema.Shown)
	nameless := make(map[record.Version]*pathState)
	for key, p := range paths {
		name, err := t.nameOf(p)
		if err == nil && name != "" {
			rows[key], err = t.shownBefore(p, name)
		}
		if err != nil {
			return nil, err
		}
		for _, s := range p.slots {
			if name == "" {
				nameless[s.Version] = p
			}
		}
	}
	if len(nameless) == 0 {
		return rows, nil
	}
	return rows, schema.EachShown(t.view, func(path []byte, row schema.Shown) error {
		if p := nameless[row.Version]; p != nil {
			p.path, rows[p.key] = string(path), row
		}
		return nil
	})
}

// forgetDamagedOf forgets the damaged entries of a path with this view row, and judges the path again.
func (t *Turn) forgetDamagedOf(p *pathState, row schema.Shown) error {
	for _, s := range p.slots {
		if !s.Has() || !s.Damaged && s.State != view.Lost {
			continue
		}
		if s.State != view.Lost {
			t.loop.Alarm(alarmcode.Corrupt, fmt.Sprintf("a stored version of %s is damaged; if it is needed, it is fetched again from the other agents", nameOrUnknown(p.path)))
		}
		if s != p.result.Shown {
			if err := t.dropEntry(s); err != nil {
				return err
			}
			continue
		}
		t.release(s)
		s.Lose(p.path, row.Version != s.Version || row.Visible)
		t.reportAgain(p, s)
		if s.InSegment() && t.loop.segments.all[s.At.Segment].withdrawn() {
			t.loop.Suspect(s) // see reread
		}
	}
	return t.judge(p, t.rules())
}

// reportAgain has watches report the slot that a path shows: its entry was lost, or has come back.
func (t *Turn) reportAgain(p *pathState, s *view.Slot) {
	t.feed = append(t.feed, schema.FeedItem{Kind: schema.FeedShown, Key: p.key, Version: s.Version, Path: p.name()})
}

func nameOrUnknown(path string) string {
	if path == "" {
		return "a path whose name is lost, too"
	}
	return path
}
