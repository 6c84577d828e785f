package template

import (
	"context"
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// A change after which a template cannot be rendered is stopped like one that a check refuses, be it an edit of the template or a typo in
// a value. Backends still come and go: the text is made of the template of the last text, the present values with a TTL, and the other
// values of the last text. These wait, for they may be the fault or belong to it. The file carries the error as mirror.File.Fault.
//
// If that fails too, the new writes with a TTL are suspects. They are added one by one, and those stay out that cannot be rendered.

// AwaitsRepair reports whether a version of a path, or a later one, stays out of the text until the template can be rendered again. A
// version that no rendering has met yet does not: it may be that repair.
func (s *Source) AwaitsRepair(path string, v record.Version) bool {
	last := s.latest()
	if last.failed == nil {
		return false
	}
	met, held := last.held[path]
	if _, inText := last.Used.Version(path); !inText {
		met, held = last.failed.Used.Version(path)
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
	f := fallback{source: s, store: store, history: history, candidates: candidates, failed: failed, good: good, had: s.remembered()}
	var suspects []record.Version
	next, taken := f.without(ctx, nil)
	for next.err != nil && len(taken) > 0 { // each round has more suspects
		suspects = append(suspects, taken...)
		next, taken = f.without(ctx, suspects)
	}
	if next.err != nil {
		return failed
	}
	slices.SortFunc(suspects, record.Version.Compare)
	suspects = slices.CompactFunc(suspects, func(a, b record.Version) bool { return a.Write == b.Write })
	for i := 0; i < len(suspects); {
		others := slices.Concat(suspects[:i], suspects[i+1:])
		with, _ := f.without(ctx, others)
		if with.err == nil {
			next, suspects = with, others
		} else {
			i++
		}
	}
	return next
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
}

// without renders without the writes that wait, and without those of the suspects. Taken are the new versions and deletes that it has read.
func (f *fallback) without(ctx context.Context, suspects []record.Version) (next *rendering, taken []record.Version) {
	s := f.source
	earlier := earlierReader{ctx: ctx, store: f.history, values: mirror.Values{}}
	next = &rendering{failed: f.failed, edition: f.good.version(), held: mirror.Values{}}
	waits := map[record.ID]bool{}
	for _, v := range suspects {
		waits[v.Write] = true
	}
	if s.o.Stored {
		waits[f.failed.Used.versions[s.o.From].Write] = true // even with a TTL
	} else {
		earlier.templates = f.good.Files
	}
	for { // each round holds more values
		earlier.keepingReader = newKeepingReader(f.store, f.candidates)
		next.Result, next.err = s.from(ctx, earlier)
		next.listed, next.added = earlier.result()
		steps, err := s.stepsFrom(ctx, f.had, &next.Used, next.held)
		if err != nil {
			return &rendering{err: err}, nil
		}
		for _, st := range steps {
			waits[st.by.Write] = waits[st.by.Write] || st.lasts
		}
		taken = nil
		for _, st := range steps {
			if waits[st.by.Write] {
				earlier.values[st.path], next.held[st.path] = st.from, st.by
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
	from  record.Version // zero: there was no value, or it has expired or was revoked
	by    record.Version // the present version, or the delete
	lasts bool           // it puts or deletes a value without a TTL, so its whole write waits
}

// stepsFrom returns the steps from had to what a rendering has used, if they may wait and are not held already. What the last text has
// not read, such as the settings of a new backend, has not changed.
func (s *Source) stepsFrom(ctx context.Context, had mirror.Values, used *Used, held mirror.Values) (steps []valueStep, err error) {
	before, now := mirror.Values{}, mirror.Values{}
	for path, v := range changesOf(had, used.versions) {
		was, read := had.Get(path)
		_, reads := used.Version(path)
		_, isHeld := held[path]
		if read && reads && was != v && !isHeld {
			before[path], now[path] = was, v
		}
	}
	if len(now) == 0 {
		return nil, nil
	}
	causes, err := s.store.Absences(ctx, before)
	if err != nil {
		return nil, err
	}
	ended, err := s.Lifetimes(ctx, before.Shown())
	if err != nil {
		return nil, err
	}
	begun, err := s.Lifetimes(ctx, now.Shown())
	if err != nil {
		return nil, err
	}
	for path, v := range now {
		was, until := before[path], ended[path].Expires
		st := valueStep{path: path, from: was, by: v, lasts: begun[path].Expires.IsZero()}
		if v.IsZero() {
			st.by, st.lasts = ended[path].Deleted, until.IsZero()
		}
		expired := !until.IsZero() && !until.After(time.Now())
		if expired || causes[path] == mirror.Revoked {
			st.from = record.Version{}
		}
		if !st.by.IsZero() && mayWait(causes[path], was, v) { // without a write it has expired, and must not stay
			steps = append(steps, st)
		}
	}
	return steps, nil
}

// mayWait reports whether the step between two versions may be held. As behind a refused change, rollouts and revocations are not.
func mayWait(why mirror.Absence, was, is record.Version) bool {
	undone := (why == mirror.Revoked || why == mirror.TakenBack) && (was.IsZero() || is.Compare(was) < 0)
	return why != mirror.Rollout && !undone
}
