package template

import (
	"cmp"
	"context"
	"maps"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// An edit after which a template cannot be rendered is stopped like one that a check refuses. Backends still come and go: the text is
// made of the template before the edit, the present values with a TTL, and the other values of the last text. These wait, for they may
// belong to the edit. The file carries the error of the edit as mirror.File.Fault.

// AwaitsRepair reports whether the present value of a path stays out of the text until an edit of the template is repaired.
func (s *Source) AwaitsRepair(path string) bool {
	last := s.latest()
	_, held := last.held[path]
	_, inText := last.Used.Version(path)
	_, read := last.version(path)
	return held || (read && !inText)
}

// beforeEdit returns a rendering in place of one that an edit has made fail. It returns that one if there was no edit, or no text can be made.
func (s *Source) beforeEdit(ctx context.Context, store Reader, candidates []listedValue, failed *rendering) *rendering {
	history, hasHistory := s.store.(archive)
	if !hasHistory || s.o.Once {
		return failed
	}
	had, good := s.remembered(), s.editions.newest()
	earlier := earlierReader{ctx: ctx, store: history, values: mirror.Values{}}
	is, was := failed.Used.versions[s.o.From], had[s.o.From]
	switch {
	case !s.o.Stored && !good.agreesWith(failed.Used.sources):
		earlier.templates = good.Files
	case s.o.Stored && !is.IsZero() && !was.IsZero() && is != was:
		earlier.values[s.o.From] = was
	default:
		return failed
	}
	for { // each round holds more values
		next := &rendering{edit: failed, edition: good.version(), held: earlier.values}
		earlier.keepingReader = newKeepingReader(store, candidates)
		next.Result, next.err = s.from(ctx, earlier)
		next.listed, next.added = earlier.result()
		waiting, err := s.waitingValues(ctx, had, &next.Used, is.Write, earlier.values)
		switch {
		case err != nil, len(waiting) == 0 && next.err != nil:
			return failed
		case len(waiting) == 0:
			return next
		}
		maps.Copy(earlier.values, waiting)
	}
}

// waitingValues returns the versions of had that a rendering has to use, apart from those that are held already. A write
// waits as a whole if it puts or deletes a value without a TTL, or is the edit of a stored template.
func (s *Source) waitingValues(ctx context.Context, had map[string]record.Version, used *Used, edit record.ID, held mirror.Values) (mirror.Values, error) {
	before, now := mirror.Values{}, mirror.Values{}
	for path, v := range changesOf(had, used.versions) {
		_, isHeld := held[path]
		if _, uses := used.Version(path); uses && !isHeld {
			before[path], now[path] = had[path], v
		}
	}
	ended, err := s.Lifetimes(ctx, before.Shown())
	if err != nil {
		return nil, err
	}
	begun, err := s.Lifetimes(ctx, now.Shown())
	if err != nil {
		return nil, err
	}
	writeOf, waits := map[string]record.ID{}, map[record.ID]bool{edit: true}
	for path, v := range now {
		by, expires := cmp.Or(v, ended[path].Deleted), begun[path].Expires
		if by.IsZero() { // it has expired or was revoked, and must not stay
			continue
		}
		if v.IsZero() {
			expires = ended[path].Expires
		}
		writeOf[path], waits[by.Write] = by.Write, waits[by.Write] || expires.IsZero()
	}
	waiting := mirror.Values{}
	for path, write := range writeOf {
		until := ended[path].Expires
		switch {
		case !waits[write]:
		case until.IsZero(), until.After(time.Now()):
			waiting[path] = had[path]
		default:
			waiting[path] = record.Version{}
		}
	}
	return waiting, nil
}
