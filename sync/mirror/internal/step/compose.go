package step

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// Composer is a mirror.Composer, as steps see it.
type Composer interface {
	Explain(ctx context.Context, versions map[string]record.Version) (map[string]Cause, error)
	Compose(ctx context.Context, values Values) (d plan.Desired, ok bool, err error)
}

// Values are the versions that a file is made of, by path; a zero version says that the path had no value. A key that ends in a
// slash is a prefix that was listed: the paths below it that are not in the map had no value.
type Values map[string]record.Version

// edition is the key of Values.Edition. No path has this form.
const edition = "edition"

// Edition names the files of this host that the values were put into, such as a template. Zero: there are none, or they are not known.
func (v Values) Edition() record.Version { return v[edition] }

// SetEdition sets what Edition returns.
func (v Values) SetEdition(name record.Version) {
	v[edition] = name
	if name.IsZero() {
		delete(v, edition)
	}
}

// ParseValues undoes String. It leaves out what it cannot read.
func ParseValues(text string) Values {
	var texts map[string]string
	_ = json.Unmarshal([]byte(text), &texts) // an empty text is no values
	values := make(Values, len(texts))
	for path, v := range texts {
		values[path], _, _ = record.ParseVersion(v)
	}
	return values
}

// String returns the form for plan.Desired.MadeOf. Equal values have equal forms.
func (v Values) String() string {
	texts := make(map[string]string, len(v))
	for path, version := range v {
		texts[path] = ""
		if !version.IsZero() {
			texts[path] = version.String()
		}
	}
	text, _ := json.Marshal(texts) // a map of strings always has one
	return string(text)
}

// AddListed notes that everything at and below a prefix was read.
func (v Values) AddListed(prefix string) { v[strings.TrimSuffix(prefix, "/")+"/"] = record.Version{} }

// Get returns the version of a path; false if the file does not depend on the path.
func (v Values) Get(path string) (record.Version, bool) {
	if version, ok := v[path]; ok {
		return version, true
	}
	for above := strings.TrimSuffix(path, "/"); ; above = above[:max(strings.LastIndexByte(above, '/'), 0)] {
		if _, listed := v[above+"/"]; listed || above == "" {
			return record.Version{}, listed
		}
	}
}

// at is Get, with a zero version for a path that the file does not depend on.
func (v Values) at(path string) record.Version { return v[path] }

// Shown returns the paths that had a value.
func (v Values) Shown() map[string]record.Version {
	shown := maps.Clone(v)
	maps.DeleteFunc(shown, func(path string, version record.Version) bool { return version.IsZero() || path == edition })
	return shown
}

// differ returns the versions in v of the paths at which later values differ.
func (v Values) differ(now Values) map[string]record.Version {
	differs := map[string]record.Version{}
	for _, some := range []Values{v, now} {
		for path := range some.Shown() {
			was, read := v.Get(path)
			if is, reads := now.Get(path); read && reads && was != is {
				differs[path] = was
			}
		}
	}
	return differs
}

// onTop are the values of a last good text, with those steps to the present ones that wait for nobody.
type onTop struct {
	values  Values
	expired bool         // there was such a step, for a value that has expired or was renewed
	rollout []difference // those of a rollout
	moved   bool         // there was another one
	urgent  bool         // there was one that takes a value back, see Stepper.IsUrgent
	back    bool         // one of them undoes a rollout, and does not lead to the present value
	rest    []difference // the steps that wait
	heirs   Values       // those of them to a version with a TTL, from one that has expired or is not known
}

// onTopOf returns what applies on top of the values had.
func (s *Stepper) onTopOf(ctx context.Context, had Values) (onTop, error) {
	now := ParseValues(s.desired(s.o.File).MadeOf)
	top, err := s.valuesOnTopOf(ctx, had, now)
	edited := now.Edition() != had.Edition() && !had.Edition().IsZero()
	if err != nil || !edited {
		return top, err
	}
	_, kept, err := s.o.Composer.Compose(ctx, top.values)
	if kept && !now.Edition().IsZero() { // the edit waits like a value without a TTL
		top.rest = append(top.rest, difference{Planned: Planned{edition, now.Edition(), had.Edition()}, by: now.Edition()})
	} else {
		top.values.SetEdition(now.Edition())
	}
	return top, err
}

// valuesOnTopOf is onTopOf for the values of the store.
func (s *Stepper) valuesOnTopOf(ctx context.Context, had, now Values) (top onTop, err error) {
	differs := had.differ(now)
	if len(differs) == 0 {
		return onTop{values: had}, nil
	}
	causes := map[string]Cause{}
	explained, err := s.o.Composer.Explain(ctx, differs)
	if err != nil {
		return top, fmt.Errorf("ask why values have changed: %w", err)
	}
	maps.Copy(causes, explained)
	lifetimes, err := s.o.Dir.Lifetimes(ctx, Values(differs).Shown())
	if err != nil {
		return top, err
	}
	for path, l := range lifetimes {
		s.expectExpiry(l.Expires)
		over := !l.Expires.IsZero() && !l.Expires.After(time.Now())
		if over && (causes[path] == Cause(plan.Gone) || causes[path] == Missed) { // the history has dropped it
			causes[path] = Expired
		}
		if causes[path] == Expired && l.Expires.IsZero() && !now[path].IsZero() { // the agent is of a release that recognises no renewals
			causes[path] = Renewed
		}
	}
	if err := s.noteRollouts(ctx, causes); err != nil {
		return top, err
	}
	before := s.beforeRollouts(func(path string) Cause { return causes[path] })
	top = onTop{values: maps.Clone(had), back: len(before) > 0, heirs: Values{}}
	for path, was := range differs {
		next := now[path]
		why := s.rollout.cause(causes[path], Planned{path, next, was})
		if s.isRollout(why) {
			top.rollout = append(top.rollout, difference{Planned: Planned{path, next, was}})
		}
		earlier, undone := before[path]
		waits := undone || s.partOf(why, was, next) == partChange
		switch {
		case undone:
			top.values[path] = earlier
		case !waits:
			top.values[path] = next
		case why.void():
			top.values[path] = record.Version{}
		}
		if top.values[path] != was {
			byTTL := why == Expired || why == Renewed
			top.expired, top.moved = top.expired || byTTL, top.moved || !byTTL
			top.urgent = top.urgent || why.takesBack()
		}
		if waits {
			l := lifetimes[path]
			top.rest = append(top.rest, difference{
				Planned: Planned{path, next, was}, by: cmp.Or(next, l.Deleted),
				expires: next.IsZero() && !l.Expires.IsZero(), missed: why == Missed && !undone, accepted: why == Accepted && !undone,
			})
		}
	}
	if err := s.findTTLs(ctx, top.rest); err != nil {
		return top, err
	}
	for _, d := range top.rest {
		replaces := d.expires && !d.Had.IsZero() && !d.Version.IsZero()
		if replaces && !lifetimes[d.Path].Expires.After(time.Now()) {
			top.heirs[d.Path] = d.Version
		}
	}
	later, err := s.laterWrites(ctx, top.rest, had, now)
	top.rest = append(top.rest, later...)
	return top, err
}

// laterWrites returns the writes and deletes that came after a waiting change began, at paths that only its text reads. They make it
// another change, which may be the repair. Values with a TTL are left out: they must not have a refused text tried again.
func (s *Stepper) laterWrites(ctx context.Context, waiting []difference, had, now Values) (later []difference, err error) {
	var began record.HLC
	for _, d := range waiting {
		if !d.expires && !d.by.IsZero() {
			began = min(cmp.Or(began, d.by.HLC), d.by.HLC)
		}
	}
	if began == 0 {
		return nil, nil
	}
	candidates := Values{}
	for path, v := range now {
		_, wasRead := had.Get(path)
		isValue := path != edition && !strings.HasSuffix(path, "/")
		if isValue && !wasRead && (v.IsZero() || v.HLC > began) {
			candidates[path] = v
		}
	}
	lifetimes, err := s.o.Dir.Lifetimes(ctx, candidates)
	for path, l := range lifetimes {
		by := cmp.Or(candidates[path], l.Deleted)
		if by.HLC > began && l.Expires.IsZero() {
			later = append(later, difference{Path: path, Version: candidates[path], by: by})
		}
	}
	return later, err
}

// findTTLs notes which of the next values of a composed file have a TTL.
func (s *Stepper) findTTLs(ctx context.Context, all []difference) error {
	next := make(Values, len(all))
	for _, d := range all {
		next[d.Path] = d.Version
	}
	lifetimes, err := s.o.Dir.Lifetimes(ctx, next.Shown())
	for i, d := range all {
		if !lifetimes[d.Path].Expires.IsZero() {
			all[i].expires = true
		}
	}
	return err
}

// onTopOfFile is onTopOf for the file of an item. After an upgrade, or the loss of its record of renewals, an agent cannot say that a
// value renews one whose bytes are gone. If such heirs give the very text of the file, it is made of them. Otherwise every backend would
// leave its list until it has had a turn.
func (s *Stepper) onTopOfFile(ctx context.Context, i *plan.Item) (onTop, error) {
	values := ParseValues(i.Base.MadeOf)
	top, err := s.onTopOf(ctx, values)
	if err != nil || len(top.heirs) == 0 {
		return top, err
	}
	maps.Copy(values, top.heirs)
	f, ok, err := s.o.Composer.Compose(ctx, values)
	if err != nil || !ok || f.Version != i.Base.Version {
		return top, err
	}
	if err := s.learnValues(i, f.MadeOf); err != nil {
		return top, err
	}
	return s.onTopOf(ctx, values)
}

// learnValues records that other values give the text of a file.
func (s *Stepper) learnValues(i *plan.Item, madeOf string) error {
	i.Base.MadeOf = madeOf
	return s.o.Journal.Append(journal.Record{Base: []journal.File{journal.NewFile(i.Path, "", i.Base)}})
}

// divideComposed finds the step on top of the last good state for a composed file whose change may not go live. Commands can refuse
// that step: a list from which all values have expired may do more harm than one that is out of date.
func (s *Stepper) divideComposed(ctx context.Context, all *parts) error {
	if len(all.change) == 0 || all.change[0].Base.MadeOf == "" {
		return nil
	}
	top, err := s.onTopOfFile(ctx, &all.change[0])
	i := all.change[0]
	all.top, all.moves = top.values, all.moves || top.moved
	all.expired, all.rollout = top.expired, top.rollout
	s.plan.urgent = top.urgent
	if len(top.rest) > 0 { // else the text has changed for another reason, such as a file that the template reads
		all.differences = top.rest
	}
	if err != nil || !top.moved && !top.expired && !s.isLost(i) {
		return err
	}
	f, ok, err := s.o.Composer.Compose(ctx, top.values)
	switch {
	case err != nil || !ok:
	case f.Version == i.Desired.Version:
		all.change, all.differences, all.exempt = nil, nil, all.change
	case f.Version != i.Base.Version || s.isLost(i):
		i.Desired = f
		all.lastGood = append(all.lastGood, i)
		if top.back {
			all.back = step{items: all.lastGood}
		}
	case len(top.rollout) > 0 && !top.back: // such as its last write, which must not count as a part of the change
		err = s.learnValues(&all.change[0], f.MadeOf)
	}
	return err
}

// pinComposed is pin for a composed file.
func (s *Stepper) pinComposed(ctx context.Context, had Values) error {
	top, err := s.onTopOf(ctx, had)
	if err != nil {
		return err
	}
	f, ok, err := s.o.Composer.Compose(ctx, top.values)
	switch {
	case err != nil:
	case !ok:
		s.holdFill("its last good text cannot be made of the values that the store still has")
	case f.Version != s.desired(s.o.File).Version:
		s.o.Dir.Pin(s.o.File, f)
		s.now.Pinned = true
	}
	return err
}
