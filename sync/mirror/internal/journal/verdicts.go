package journal

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

// A change is what one step has done to the directory. Each path belongs to the change that touched it last, and shares its verdict:
//
//	Outcome     files have moved. With More the step continues, and further outcomes join the same change
//	StepEnd     check, trial and probe have ended
//	Ran, Tried  a trigger has ended
//	Verdicts    the last of these has ended, or one has failed
//
// A later verdict replaces an earlier one, for instance when a trigger succeeds at its third attempt. A pass is forgotten unless other
// hosts may ask for it. So a path without a change has passed, here or under an earlier release, but proves nothing.
//
// A write that changes no file inherits the verdict of the files in place. Each value in a template has the verdict of the change that
// brought it, so a later text does not erase its pass.
//
// The verdict on a change whose files are not in place, open or refused, is in refusal.go.

// maxChanges is how many changes keep a verdict of their own. A host that is further behind finds no proof for the older ones, and tries
// them itself.
const maxChanges = 1024

// StepEnd closes the change that is under way.
type StepEnd struct {
	progress.Evidence
	Undone     bool `json:"undone,omitempty"`     // it was rolled back, so the files are those from before
	Incomplete bool `json:"incomplete,omitempty"` // some of its files could not be written
}

// change is also its own record in a rewritten journal.
type change struct {
	ID      uint64            `json:"id"` // Seq of its first outcome
	Paths   layout.Set        `json:"paths"`
	Open    bool              `json:"open,omitempty"`   // its step has not ended
	Alters  bool              `json:"alters,omitempty"` // a file is not what it was before
	Awaits  map[string]uint64 `json:"awaits,omitempty"` // trigger -> the Seq that it has yet to see
	Failed  map[string]string `json:"failed,omitempty"` // trigger -> why its last run failed
	End     StepEnd           `json:"end,omitzero"`     // its tests grow when a trigger succeeds
	Verdict progress.Verdict  `json:"verdict,omitzero"` // as recorded; zero: none yet
	// While it is open: its only path had passed in its turn before, with this template. A rollback brings that proof back with the text.
	Replaces string `json:"replaces,omitempty"`

	// first says that it has the first files of the directory, and that no trigger has run since. A replay finds that again, but not
	// in a rewritten journal: the release before would refuse another field.
	first bool
}

// resumption ends a rewritten journal. The lines after it open changes again.
type resumption struct {
	ID      string         `json:"id"`
	InPlace progress.Tests `json:"in_place,omitempty"`
}

// changes are those whose verdict is open, is no pass, or may be asked for.
type changes struct {
	list    []*change // the oldest first
	of      map[string]*change
	open    *change        // of the step that is under way; nil: none
	inPlace progress.Tests // that the files as they are have passed

	sameText layout.Set // the values of a composed file whose last change has left its text as it was
}

func (all *changes) add(c *change) *change {
	all.list = append(all.list, c)
	if c.Open {
		all.open = c
	}
	for path := range c.Paths {
		all.of[path] = c
	}
	return c
}

// begin adds a change without paths.
func (all *changes) begin(seq uint64) *change {
	seq = max(seq, 1)
	if len(all.list) > 0 {
		seq = max(seq, all.list[len(all.list)-1].ID+1)
	}
	return all.add(&change{ID: seq, Paths: layout.Set{}})
}

// move gives a path to a change. Runs that the path's earlier change still needs are needed by this one, too.
func (all *changes) move(path string, to *change) {
	from := all.of[path]
	if from == to {
		return
	}
	all.of[path], to.Paths[path] = to, true
	if from == nil {
		return
	}
	delete(from.Paths, path)
	for name, seq := range from.Awaits {
		to.await(name, seq)
		to.first = to.first || from.first
	}
}

func (c *change) await(name string, seq uint64) {
	if c.Awaits == nil {
		c.Awaits = map[string]uint64{}
	}
	c.Awaits[name] = max(c.Awaits[name], seq)
}

func (c *change) fail(name, why string) {
	if c.Failed == nil {
		c.Failed = map[string]string{}
	}
	c.Failed[name] = why
}

// moved takes in an outcome and its paths. Alters says that at least one of their files differs from before.
func (all *changes) moved(o Outcome, paths map[string]Mark, alters bool, fill Fill) {
	if len(paths) == 0 {
		return
	}
	c, stays := all.open, all.open != nil || o.More
	if c == nil {
		c = all.begin(o.Seq)
	}
	c.Open, c.Alters, all.open = true, c.Alters || alters, c
	c.first = c.first || fill == FirstFill
	for _, name := range o.Due {
		c.await(name, o.Seq)
		delete(c.Failed, name)
	}
	for path := range paths {
		if from := all.of[path]; from != nil && from != c && from.End.InTurn && from.isSettled() {
			c.Replaces = from.End.Template
		}
		all.move(path, c)
	}
	if !stays {
		all.end(StepEnd{})
	}
}

// end closes the open change. If that leaves all files as they were, it inherits the tests that these have passed.
func (all *changes) end(e StepEnd) {
	c := all.open
	if c == nil {
		return
	}
	if c.Alters && !e.Undone {
		all.inPlace = e.Tests
	}
	e.Tests = all.inPlace | c.End.Tests // triggers have run already if there was a probe
	if e.Undone && e.Template != "" && e.Template == c.Replaces {
		e.InTurn = true
	}
	c.Open, c.End, c.Replaces, all.open = false, e, "", nil
}

// owe has a path wait for a run of a trigger: in its own change, unless that is settled.
func (all *changes) owe(path, name string, seq uint64) {
	c := all.of[path]
	if c == nil || c.isSettled() {
		c = all.open
	}
	if last := len(all.list) - 1; c == nil && last >= 0 && all.list[last].onlyOwes(name) {
		c = all.list[last]
	}
	if c == nil {
		c = all.begin(seq)
	}
	all.move(path, c)
	c.await(name, seq)
}

// onlyOwes reports whether the change is nothing but a run that a trigger owes.
func (c *change) onlyOwes(name string) bool {
	_, awaited := c.Awaits[name]
	return awaited && !c.Alters && c.End == StepEnd{} && c.Verdict.Result == progress.ResultUnknown
}

// ran takes in the end of a trigger's run. With again, it will run again for the same changes. Repeating a call changes nothing.
func (all *changes) ran(r Ran, again bool) {
	for _, c := range all.list {
		seq, awaited := c.Awaits[r.Trigger]
		_, failed := c.Failed[r.Trigger]
		if awaited && seq > r.Seq || !awaited && !failed {
			continue
		}
		c.first = false
		if !again {
			delete(c.Awaits, r.Trigger)
		}
		if r.Failed != "" {
			c.fail(r.Trigger, r.Failed)
			continue
		}
		delete(c.Failed, r.Trigger)
		if !r.Dropped {
			c.End.Tests |= progress.TestCommand
		}
	}
}

// judge returns the verdict that a change has earned. Blind says that the check could not see the files.
func (c *change) judge(blind bool) progress.Verdict {
	v := progress.Verdict{Change: c.ID, Result: progress.ResultPassed, Evidence: c.End.Evidence}
	if c.End.Incomplete {
		v.Tests = 0
	}
	_, unread := c.Awaits[trigger.Unread]
	switch {
	case c.Open:
		return progress.Verdict{Change: c.ID, Result: progress.ResultOpen}
	case len(c.Failed) > 0:
		name := slices.Min(slices.Collect(maps.Keys(c.Failed)))
		v.Result, v.Why = progress.ResultRefused, failureText(name, c.Failed[name])
		if c.End.Incomplete { // the files that are missing may be what the command wants
			v.Failure = progress.FailureUnclear
		}
	case unread:
		v.Result, v.Why = progress.ResultUnjudged, "files of triggers cannot be read"
	case len(c.Awaits) > 0:
		return progress.Verdict{Change: c.ID, Result: progress.ResultOpen}
	case blind:
		v.Result, v.Why = progress.ResultUnjudged, "the check could not see the files"
	}
	return v
}

// Trial is the name under which runs of a mirror's own command are due. No file of a trigger can have it.
const Trial = "trial/"

func failureText(name, why string) string {
	if name == Trial {
		return why
	}
	return fmt.Sprintf("trigger %q: %s", name, why)
}

// unrecorded returns the verdicts that differ from the recorded ones.
func (l *state) unrecorded() (verdicts []progress.Verdict) {
	for _, c := range l.changes.list {
		v, was := c.judge(l.Blind != Blind{}), c.recorded()
		v.Since = was.Since
		if v != was && len(c.Paths) > 0 {
			verdicts = append(verdicts, v)
		}
	}
	return verdicts
}

// verdictsWith returns the verdicts that a record brings about, if they are known before it is applied. They go into the same line, so
// the usual change costs no extra sync. A run or a step has ended also if that line cannot be written.
func (l *state) verdictsWith(n Record) []progress.Verdict {
	needsNoTest := n.Done != nil && !n.Done.More && len(n.Done.Due) == 0
	switch {
	case n.Ran != nil && len(n.Due) == 0:
		l.changes.ran(*n.Ran, false)
	case n.End != nil:
		l.changes.end(*n.End)
	case needsNoTest && len(l.changes.list) == 0 && l.Blind == Blind{}:
		return []progress.Verdict{{Change: n.Done.Seq, Result: progress.ResultPassed}}
	default:
		return nil
	}
	return l.unrecorded()
}

// record takes in verdicts, and forgets the changes that nobody needs any more.
func (all *changes) record(verdicts []progress.Verdict) {
	for _, v := range verdicts {
		i, found := slices.BinarySearchFunc(all.list, v.Change, func(c *change, id uint64) int { return cmp.Compare(c.ID, id) })
		if !found {
			continue
		}
		v.Since = time.Now()
		all.list[i].Verdict = v
	}
	all.joinRefused()
	surplus := len(all.list) - maxChanges
	all.list = slices.DeleteFunc(all.list, func(c *change) bool {
		surplus--
		needless := len(c.Paths) == 0 || c.isSettled() && (!c.End.InTurn || surplus >= 0)
		if needless {
			for path := range c.Paths {
				delete(all.of, path)
			}
		}
		return needless
	})
	if len(all.list) == 0 { // a map keeps its size, which may be that of a first fill
		all.of = map[string]*change{}
	}
}

// joinRefused makes one of the refused changes beyond maxChanges, as a trigger may fail for months. Their pass will prove nothing.
func (all *changes) joinRefused() {
	var first *change
	for _, c := range all.list[:max(0, len(all.list)-maxChanges)] {
		if c.Verdict.Result != progress.ResultRefused || len(c.Paths) == 0 {
			continue
		}
		first = cmp.Or(first, c)
		first.End = StepEnd{}
		for name, why := range c.Failed {
			first.fail(name, why)
		}
		for path := range c.Paths {
			all.move(path, first)
		}
	}
}

// isSettled reports whether the change has a verdict that is no refusal, and waits for no trigger.
func (c *change) isSettled() bool {
	return len(c.Awaits) == 0 && c.Verdict.Result.Ended()
}

// identify gives the journal its name, and begins to follow changes. Earlier releases have recorded none, so what their triggers have
// yet to see, or have given up on, gets one.
func (l *state) identify(id string) {
	if l.ID != "" || id == "" {
		return
	}
	l.ID = id
	for name, f := range l.gaveUp {
		c := l.changes.begin(l.Seq)
		c.fail(name, f.Why)
		for path := range f.Paths {
			l.changes.move(path, c)
		}
	}
	for name, marks := range l.due {
		for path, m := range marks {
			l.changes.owe(path, name, m.Seq)
		}
	}
}

// applyVerdicts is the part of apply for this file. Outcomes are taken in by conclude.
func (l *state) applyVerdicts(n Record) {
	all := &l.changes
	if n.Change != nil {
		n.Change.Verdict.Since = time.Now()
		all.add(n.Change)
	}
	if n.Resume != nil {
		l.ID, all.inPlace = n.Resume.ID, n.Resume.InPlace
	}
	if l.ID == "" {
		return
	}
	for _, d := range n.Due {
		all.owe(d.Path, d.Trigger, d.Seq)
	}
	if n.Ran != nil {
		all.ran(*n.Ran, false)
	}
	if n.Tried != nil {
		all.ran(*n.Tried, !n.Tried.Dropped)
	}
	if n.End != nil {
		all.end(*n.End)
	}
	if len(n.Verdicts) > 0 {
		all.record(n.Verdicts)
	}
}

// writeVerdicts is the part of writeLines for this file. It comes last, so that the lines before it open no change.
func (l *state) writeVerdicts(add func(Record)) {
	for _, c := range l.changes.list {
		if len(c.Paths) > 0 {
			add(Record{Change: c})
		}
	}
	if l.ID != "" {
		add(Record{Resume: &resumption{l.ID, l.changes.inPlace}})
	}
}

// verdictOf returns the recorded verdict on a path.
func (l *state) verdictOf(path string) progress.Verdict {
	c := l.changes.of[path]
	if c == nil {
		return new(change).judge(l.Blind != Blind{})
	}
	return c.recorded()
}

func (c *change) recorded() progress.Verdict {
	if c.Verdict.Result == progress.ResultUnknown {
		return progress.Verdict{Change: c.ID, Result: progress.ResultOpen}
	}
	return c.Verdict
}

// Standing is what has not passed.
type Standing struct {
	Absent    progress.Verdict   // see Summary.Verdict
	Unsettled []progress.Verdict // of the changes in place, the oldest first; nobody changes it
	FirstRun  bool               // a run is due for the first files of the directory, and none has ended yet
}

// Standing does not wait for a write, which may hang.
func (j *Journal) Standing() Standing {
	if now := j.standing.Load(); now != nil {
		return *now
	}
	return Standing{}
}

// publish sets what Standing returns. The caller holds mu.
func (j *Journal) publish() {
	now := Standing{Absent: j.state.Verdict}
	for _, c := range j.state.changes.list {
		if !c.isSettled() && len(c.Paths) > 0 {
			now.Unsettled = append(now.Unsettled, c.recorded())
			now.FirstRun = now.FirstRun || (c.first && len(c.Awaits) > 0)
		}
	}
	j.standing.Store(&now)
}

// EndStep closes the change that is under way, if there is one. It also records verdicts that a full disk has left out.
func (j *Journal) EndStep(e StepEnd) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.state.changes.open == nil {
		return j.recordVerdicts()
	}
	return j.write(Record{End: &e}, true)
}

// Tried records a run that leaves its marks: it has failed and will be repeated, or its trigger is dropped for now. It writes nothing
// if no change learns anything from that.
func (j *Journal) Tried(r Ran) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	isNews := func(c *change) bool {
		seq, awaited := c.Awaits[r.Trigger]
		return awaited && seq <= r.Seq && (r.Dropped || c.Failed[r.Trigger] != r.Failed)
	}
	if !slices.ContainsFunc(j.state.changes.list, isNews) {
		return nil
	}
	return j.write(Record{Tried: &r}, true)
}

// RecordVerdicts records the verdicts that are missing, and the name of a journal that had none.
func (j *Journal) RecordVerdicts() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return errors.Join(j.recordVerdicts(), j.flush())
}

// recordVerdicts appends the verdicts that are due. A power cut may take the line: the records before it lead to the same ones.
func (j *Journal) recordVerdicts() error {
	defer j.publish()
	verdicts := j.state.unrecorded()
	if len(verdicts) == 0 && !j.unnamed {
		return nil
	}
	return j.writeLine(Record{Verdicts: verdicts}, false)
}
