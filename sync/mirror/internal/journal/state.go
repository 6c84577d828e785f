package journal

import (
	"bufio"
	"errors"
	"io"
	"maps"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// state is the result of replaying the journal: files written, directories created, trigger runs still due.
type state struct {
	Summary
	base   map[string]plan.Base
	dirs   layout.Set
	due    map[string]map[string]Mark // trigger -> path -> what it has to see
	gaveUp map[string]Failure         // by trigger
	good   map[string]Good            // see Journal.LastGood
	stop   Stop

	rollouts map[string]Rollout // see Journal.SetRollouts; it is replaced, never changed
	changes  changes
	removed  map[string]plan.Kept // of paths without a base

	inherited map[string]string // see Journal.Inherited
	notes     notes
}

// Summary is the part of the state that concerns the mirror as a whole.
type Summary struct {
	ID             string // names the journal, and so the mirror. Unlike that of the header, it stays when the mirror starts over
	Header         Header
	Seq            uint64   // of the last outcome
	Staged         []File   // staged files whose outcome is not recorded yet
	Undo           []Undo   // the paths of a change that may have to be rolled back
	UndoLive       bool     // that change is completely in place, so its trial may run
	Generation     string   // the live generation, if the mirror swaps
	PrevGeneration string   // the generation that was live before
	Mounts         []string // mount points below the root of a mirror that publishes
	Swap           *Swap    // a swap whose outcome is not recorded yet
	Blind          Blind
	Fill           Fill
	absent
}

// Unfinished reports whether there is a change that the next start finishes, or rolls back.
func (s Summary) Unfinished() bool { return s.Swap != nil || len(s.Undo) > 0 }

func newState() *state {
	return &state{
		base: map[string]plan.Base{}, dirs: layout.Set{}, due: map[string]map[string]Mark{}, gaveUp: map[string]Failure{}, good: map[string]Good{},
		rollouts: map[string]Rollout{}, changes: changes{of: map[string]*change{}}, removed: map[string]plan.Kept{},
		inherited: map[string]string{}, notes: notes{},
	}
}

// apply adds a line. It changes nothing if the line is bad.
func (l *state) apply(n Record) error {
	bases := make(map[string]plan.Base, len(n.Staged)+len(n.Base))
	for _, files := range [3][]File{n.Staged, n.Base, oldFiles(n.Undo)} {
		for _, f := range files {
			b, err := f.Base()
			if err != nil {
				return err
			}
			bases[f.Path] = b
		}
	}
	good, err := parseGood(n.Good)
	if err != nil {
		return err
	}
	rollouts, err := parseRollouts(n.Rollouts, l.rollouts)
	if err != nil {
		return err
	}
	l.rollouts = rollouts
	l.identify(n.ID)
	l.notes.apply(n.Notes)
	maps.Copy(l.removed, n.Removed)
	if n.Mirror != nil {
		l.Header = *n.Mirror
	}
	if n.Mounts != nil {
		l.Mounts = append([]string(nil), *n.Mounts...)
	}
	for _, d := range n.Made {
		l.dirs[d] = true
		delete(l.inherited, d)
	}
	maps.Copy(l.inherited, n.Inherited)
	for _, f := range n.Base {
		values := changedValues(l.base[f.Path].MadeOf, f.MadeOf)
		l.changes.moveValues(f.Path, values)
		l.changes.noteText(values, l.base[f.Path], bases[f.Path])
		l.base[f.Path] = bases[f.Path]
	}
	for _, d := range n.Due {
		l.mark(d.Trigger, d.Path, Mark{d.Seq, d.Write})
		l.Seq = max(l.Seq, d.Seq)
	}
	l.hold(n.Held, true)
	l.hold(n.Freed, false)
	if n.Staged != nil {
		l.Staged = n.Staged
	}
	if n.Swap != nil {
		l.Generation, l.PrevGeneration, l.Swap = n.Swap.Dir, n.Swap.Was, n.Swap
	}
	if n.Done != nil {
		l.conclude(*n.Done)
	}
	if n.Undo != nil {
		l.Undo, l.UndoLive = n.Undo, false
	}
	if n.Live || n.Back {
		l.UndoLive = n.Live
	}
	if n.Decided {
		l.Undo, l.UndoLive = nil, false
	}
	if n.Ran != nil {
		l.seen(*n.Ran)
	}
	if n.Refused != nil {
		l.absent = n.Refused.withVerdict()
	}
	if n.Stop != nil {
		l.stop = *n.Stop
	}
	if n.Blind != nil {
		l.Blind = *n.Blind
	}
	if n.Fill != nil {
		l.Fill = *n.Fill
		clear(l.good)
	}
	maps.Copy(l.good, good)
	maps.Copy(l.gaveUp, n.GaveUp)
	if n.Decided || n.Ran != nil {
		l.promoteAll()
	}
	l.applyVerdicts(n)
	return nil
}

// conclude adds what was staged to the base, except what failed.
func (l *state) conclude(o Outcome) {
	l.Seq = max(l.Seq, o.Seq)
	failed := layout.Set{}
	for _, p := range o.Failed {
		failed[p] = true
	}
	changed, alters := make(map[string]Mark), false
	var composed string // a mirror has one such file at most
	var values []string
	for _, f := range l.Staged {
		if failed[f.Path] {
			continue
		}
		b, _ := f.Base() // apply has looked at it
		alters = alters || f.Temp != "" || b.Hash != l.base[f.Path].Hash
		if b.MadeOf != "" {
			composed, values = f.Path, changedValues(l.base[f.Path].MadeOf, b.MadeOf)
			l.changes.noteText(values, l.base[f.Path], b)
		}
		l.changing(f.Path)
		l.base[f.Path] = b
		delete(l.removed, f.Path)
		changed[f.Path] = Mark{o.Seq, b.Version.WriteString()}
	}
	swapped := l.Swap != nil
	l.Staged, l.Swap = nil, nil
	for _, g := range o.Gone {
		alters = true
		l.changing(g.Path)
		l.dropBase(g.Path)
		changed[g.Path] = Mark{o.Seq, g.Write}
	}
	for _, d := range o.Unmade {
		delete(l.dirs, d)
		delete(l.inherited, d)
	}
	for _, t := range o.Due {
		for p, m := range changed {
			l.mark(t, p, m)
		}
	}
	for p := range changed {
		l.promote(p)
	}
	if l.ID != "" {
		l.changes.moved(o, changed, alters, l.Fill)
		l.changes.moveValues(composed, values)
	}
	if swapped { // a run may have ended meanwhile
		l.promoteAll()
	}
}

// hold notes whether the removal of files waits for somebody to agree.
func (l *state) hold(paths []string, held bool) {
	for _, p := range paths {
		if b, known := l.base[p]; known {
			b.Held = held
			l.base[p] = b
		}
	}
}

// writeLines writes the shortest journal that sums up to the state.
func writeLines(w io.Writer, l *state) (size int64, err error) {
	out := bufio.NewWriterSize(w, 1<<16)
	add := func(n Record) {
		b, failed := encodeLine(n)
		_, _ = out.Write(b) // Flush returns the error
		size, err = size+int64(len(b)), errors.Join(err, failed)
	}
	if l.Header.ID != "" {
		add(Record{Mirror: &l.Header})
	}
	if len(l.Mounts) > 0 {
		add(Record{Mounts: &l.Mounts})
	}
	if len(l.removed) > 0 {
		add(Record{Removed: l.removed})
	}
	for d := range l.dirs {
		n := Record{Made: []string{d}}
		if digest := l.inherited[d]; digest != "" {
			n.Inherited = map[string]string{d: digest}
		}
		add(n)
	}
	for p, b := range l.base {
		if b.MadeOf != "" && len(l.changes.sameText) > 0 {
			add(Record{Base: []File{NewFile(p, "", l.changes.beforeSameText(b))}})
		}
		n := Record{Base: []File{NewFile(p, "", b)}}
		if b.Held {
			n.Held = []string{p}
		}
		add(n)
	}
	for t, paths := range l.due {
		for p, m := range paths {
			add(Record{Due: []DueMark{{t, p, m.Seq, m.Write}}})
		}
	}
	if l.Swap == nil && l.Generation != "" {
		add(Record{Swap: &Swap{Dir: l.Generation, Was: l.PrevGeneration}, Done: &Outcome{Seq: l.Seq}})
	}
	if l.Swap != nil {
		add(Record{Swap: l.Swap})
	}
	if len(l.Staged) > 0 {
		add(Record{Staged: l.Staged})
	}
	if len(l.Undo) > 0 {
		add(Record{Undo: l.Undo, Live: l.UndoLive})
	}
	if l.absent != (absent{}) {
		add(Record{Refused: &l.absent})
	}
	if l.stop.On {
		add(Record{Stop: &l.stop})
	}
	if l.Blind != (Blind{}) {
		add(Record{Blind: &l.Blind})
	}
	if l.Fill != Filled {
		add(Record{Fill: &l.Fill})
	}
	if len(l.rollouts) > 0 {
		add(rolloutsRecord(l.rollouts))
	}
	if len(l.gaveUp) > 0 {
		add(Record{GaveUp: l.gaveUp})
	}
	for path, g := range l.good {
		add(Record{Good: []goodFile{{path, g.Version.String(), g.MadeOf}}})
	}
	l.notes.write(add)
	l.writeVerdicts(add)
	return size, errors.Join(err, out.Flush())
}
