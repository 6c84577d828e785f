package template

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A change after which a template cannot be rendered is stopped like one that a check refuses, be it an edit of the template or a typo in
// a value. Backends still come and go: the text is made of the template of the last text, the present values with a TTL, and the other
// values of the last text. These wait, for they may be the fault or belong to it. The file carries the error as mirror.File.Fault.
//
// If that fails too, the new writes with a TTL are suspects. They are added in groups, and those stay out that cannot be rendered: the
// culprits.

const (
	// retriedCulprits is how many of the writes that stay out may fail again in one rendering. They take turns: another value may repair one.
	retriedCulprits = 4
	// maxAdmitting bounds the search among suspects, so that there is a text within maxTime. The next rendering continues it.
	maxAdmitting = maxTime / 3
)

// AwaitsRepair reports whether a version of a path, or a later one, stays out of the text until the template can be rendered again. A
// version that no rendering has met yet does not: it may be that repair.
func (s *Source) AwaitsRepair(path string, v record.Version) bool {
	last := s.latest()
	if last.failed == nil {
		return false
	}
	met, held := last.held[path]
	if _, inText := last.Used.Version(path); !inText {
		met, held = last.tried.Version(path)
	}
	return held && met.Compare(v) >= 0
}

// Unrendered returns the versions and deletes that stay out of the text until the template can be rendered again.
func (s *Source) Unrendered() (lacks []mirror.Planned) {
	last := s.latest()
	for path, v := range last.held {
		lacks = append(lacks, mirror.Planned{Path: path, Version: v, Had: last.Used.versions[path]})
	}
	return lacks
}

// Fails receives after Unrendered may have changed.
func (s *Source) Fails() <-chan struct{} { return s.fails }

// beforeFailure returns a rendering in place of one that has failed. It returns that one if no text can be made of the last one.
func (s *Source) beforeFailure(ctx context.Context, store Reader, candidates []listedValue, failed *rendering) *rendering {
	history, hasHistory := s.store.(archive)
	good := s.editions.newest()
	_, hasEdition := good.Files[s.o.From]
	if !hasHistory || s.o.Once || !(hasEdition || s.o.Stored) {
		return failed
	}
	f := fallback{
		source: s, store: store, history: history, candidates: candidates, failed: failed, good: good, had: s.remembered(),
		steps: map[string]valueStep{}, fetched: map[string]Value{}, expiries: map[string]time.Time{},
	}
	last := s.latest()
	for path, value := range last.fetched { // the history may have dropped them since: it keeps few versions of a busy path
		if f.had[path] == value.Version {
			f.fetched[path], f.expiries[path] = value, last.expiries[path]
		}
	}
	var suspects []record.ID
	next, taken := f.without(ctx, nil)
	for next.err != nil && len(taken) > 0 { // each round has more suspects
		suspects = append(suspects, writesOf(taken)...)
		next, taken = f.without(ctx, suspects)
	}
	next = f.admit(ctx, next, suspects, last.culprits)
	if next.err != nil {
		failed.culprits, failed.searching = next.culprits, next.searching
		next = failed
	}
	next.fetched, next.expiries = f.fetched, f.expiries
	return next
}

// addUnreached adds the present versions of the paths and lists that the file needs, and a failed rendering has not reached. A wait for one
// of them must not pass over this host.
func (u *Used) addUnreached(store Reader, needed mirror.Values) {
	add := func(v Value) error {
		if len(u.versions) >= maxValues {
			return errTooLarge
		}
		u.versions[v.Path] = v.Version
		return nil
	}
	for key := range needed {
		prefix, isList := listOf(key)
		if isList && !u.listed(prefix) {
			u.prefixes[prefix] = struct{}{}
			if err := store.List(prefix, false, add); err != nil && !errors.Is(err, errTooLarge) {
				u.unread[prefix] = struct{}{}
			}
		}
	}
	for path := range needed {
		_, reached := u.Version(path)
		if reached || strings.HasSuffix(path, "/") {
			continue
		}
		if v, _, err := store.Get(path); err != nil {
			u.unread[path] = struct{}{}
		} else {
			u.versions[path] = v.Version
		}
	}
}

// writesOf returns the writes of some versions, the oldest first.
func writesOf(versions []record.Version) []record.ID {
	slices.SortFunc(versions, record.Version.Compare)
	writes := make([]record.ID, len(versions))
	for i, v := range versions {
		writes[i] = v.Write
	}
	return slices.Compact(writes)
}

// fallback makes texts on top of the last one, from one state of the store.
type fallback struct {
	source     *Source
	store      Reader
	history    archive
	candidates []listedValue
	failed     *rendering
	good       edition       // of the last text
	had        mirror.Values // by the last text

	// What the store was asked already, by path.
	steps    map[string]valueStep
	fetched  map[string]Value
	expiries map[string]time.Time // of the values of the last text
}

// admit starts from a rendering that lacks all suspects, and adds those that can be rendered. It may start from a failure: the only safeLs
// of a template, for instance, fails until the first backend is added.
//
// Known culprits come last, and only some of them are tried again. So the work grows with the new writes only.
func (f *fallback) admit(ctx context.Context, next *rendering, suspects []record.ID, known []culprit) *rendering {
	fresh, old := queueSuspects(f.store, suspects, known)
	untried := slices.Concat(fresh, old)
	group, mayFail := max(len(fresh), 1), len(fresh)+retriedCulprits
	var out []culprit
	for end := time.Now().Add(maxAdmitting); len(untried) > 0 && len(out) < mayFail && time.Now().Before(end); {
		group = min(group, len(untried))
		with, _ := f.without(ctx, writesOfCulprits(out, untried[group:]))
		switch {
		case with.err == nil:
			next, untried, group = with, untried[group:], 2*group
		case group > 1:
			group /= 2
		default:
			failing := culprit{write: untried[0].write, read: with.readBeyond(&next.Used)}
			out, untried = append(out, failing), untried[1:]
		}
	}
	waiting := min(len(untried), len(old)) // the fresh ones among the untried are fresh next time, too
	next.culprits, next.searching = slices.Concat(untried[len(untried)-waiting:], out), len(untried) > waiting
	return next
}

// without renders without the writes that wait, and without the suspects. Taken are the new versions and deletes that it has read.
func (f *fallback) without(ctx context.Context, suspects []record.ID) (next *rendering, taken []record.Version) {
	s := f.source
	earlier := earlierReader{ctx: ctx, store: f.history, values: mirror.Values{}, fetched: f.fetched}
	next = &rendering{failed: f.failed, edition: f.good.version(), held: mirror.Values{}}
	waits := map[record.ID]bool{}
	for _, write := range suspects {
		waits[write] = true
	}
	if s.o.Stored {
		waits[f.failed.Used.versions[s.o.From].Write] = true // even with a TTL
	} else {
		earlier.templates = f.good.Files
	}
	hold := func(st valueStep) { earlier.values[st.path], next.held[st.path] = st.from, st.by }
	for _, st := range f.steps { // earlier tries have found these, so no round has to find them again
		if waits[st.by.Write] && !st.by.IsZero() {
			hold(st)
		}
	}
	for { // each round holds more values
		earlier.keepingReader = s.keeping(f.store, f.candidates)
		next.Result, next.err = s.from(ctx, earlier)
		next.listed, next.added = earlier.result()
		steps, err := f.stepsTo(ctx, &next.Used, next.held)
		if err != nil {
			return &rendering{err: err}, nil
		}
		for _, st := range steps {
			waits[st.by.Write] = waits[st.by.Write] || st.lasts
		}
		taken = nil
		for _, st := range steps {
			if waits[st.by.Write] {
				hold(st)
			} else {
				taken = append(taken, st.by)
			}
		}
		if len(taken) == len(steps) {
			return next, taken
		}
	}
}

// valueStep leads from a value of the last text to the present one.
type valueStep struct {
	path  string
	from  record.Version // zero: there was no value, or it has expired, was dropped or was revoked
	to    record.Version // zero: there is no value
	by    record.Version // the present version, or the delete; zero: the step may not wait
	lasts bool           // it puts or deletes a value without a TTL, and is no rollout that this host has missed, so its whole write waits
}

// stepsTo returns the steps from the last text to what a rendering has used, if they may wait and are not held already. What the last text
// has not read, such as the settings of a new backend, has not changed.
func (f *fallback) stepsTo(ctx context.Context, used *Used, held mirror.Values) (steps []valueStep, err error) {
	var changed []string
	before, now := mirror.Values{}, mirror.Values{}
	for path, v := range changesOf(f.had, used.versions) {
		was, read := f.had.Get(path)
		_, reads := used.Version(path)
		_, isHeld := held[path]
		if !read || !reads || was == v || isHeld {
			continue
		}
		changed = append(changed, path)
		if st, known := f.steps[path]; !known || st.to != v {
			before[path], now[path] = was, v
		}
	}
	if err := f.learnSteps(ctx, before, now); err != nil {
		return nil, err
	}
	for _, path := range changed {
		if st := f.steps[path]; !st.by.IsZero() {
			steps = append(steps, st)
		}
	}
	return steps, nil
}

// learnSteps asks the store about the steps between the versions of some paths.
func (f *fallback) learnSteps(ctx context.Context, before, now mirror.Values) error {
	s := f.source
	if len(now) == 0 {
		return nil
	}
	causes, err := s.store.Absences(ctx, before)
	if err != nil {
		return err
	}
	ended, err := s.Lifetimes(ctx, before.Shown())
	if err != nil {
		return err
	}
	begun, err := s.Lifetimes(ctx, now.Shown())
	if err != nil {
		return err
	}
	dropped, err := f.droppedOf(ctx, before, ended)
	if err != nil {
		return err
	}
	for path, v := range now {
		if until := ended[path].Expires; !until.IsZero() { // else it has none, or the store has dropped it with the value
			f.expiries[path] = until
		}
		was, until := before[path], f.expiries[path]
		st := valueStep{path: path, from: was, to: v, by: v, lasts: begun[path].Expires.IsZero()}
		if v.IsZero() { // without a delete it has expired, and must not stay
			st.by, st.lasts = ended[path].Deleted, until.IsZero()
		}
		st.lasts = st.lasts && causes[path] != mirror.Missed
		expired := !until.IsZero() && !until.After(time.Now())
		if expired || dropped[path] || causes[path] == mirror.Revoked {
			st.from = record.Version{}
		}
		if !mayWait(causes[path], was, v) {
			st.by = record.Version{}
		}
		f.steps[path] = st
	}
	return nil
}

// droppedOf returns the paths of the versions with a TTL that cannot be read any more. They expire early, or no text could be made until
// they do.
func (f *fallback) droppedOf(ctx context.Context, versions mirror.Values, lifetimes map[string]mirror.Lifetime) (map[string]bool, error) {
	leased, dropped := map[string]record.Version{}, map[string]bool{}
	for path, l := range lifetimes {
		if l.Expires.After(time.Now()) {
			leased[path], dropped[path] = versions[path], true
		}
	}
	earlier := earlierReader{ctx: ctx, store: f.history, fetched: f.fetched}
	err := earlier.read(leased, func(v Value) error {
		delete(dropped, v.Path)
		return nil
	})
	if errors.Is(err, errNotKept) {
		err = nil
	}
	return dropped, err
}

// mayWait reports whether the step between two versions may be held. As behind a refused change, rollouts and revocations are not.
func mayWait(why mirror.Absence, was, is record.Version) bool {
	undone := (why == mirror.Revoked || why == mirror.TakenBack) && (was.IsZero() || is.Compare(was) < 0)
	return why != mirror.Rollout && !undone
}
