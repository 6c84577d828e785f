package apply

import (
	"fmt"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// This file handles large values in a turn. A slot pins its chunks, and is held once they are all here. Turns neither read nor
// write chunks; they ask package chunks.

// lostAfter is how long a value may lack a chunk before the alarm value-lost is raised, in milliseconds.
const lostAfter = 5 * 60_000

// hold gives a slot its entry. The chunks are pinned before anybody looks for them, so that none is removed or comes in vain.
func (t *Turn) hold(s *view.Slot, e *record.Entry, data []byte, isStub bool) error {
	s.Describe(e)
	t.loop.Chunks.Pin(chunks.Refs(s.PathKey(), s.Chunks))
	return t.keep(s, data, isStub)
}

// release notes that a slot no longer needs its chunks. They are unpinned after the commit.
func (t *Turn) release(s *view.Slot) {
	t.unused = append(t.unused, chunks.Refs(s.PathKey(), s.Chunks)...)
	s.Unchunk()
}

// checkChunks sets Partial if a chunk of the slot is not here, and clears Lacking once all are.
func (t *Turn) checkChunks(s *view.Slot) {
	s.Partial = s.Chunked && !t.loop.Chunks.Has(s.PathKey(), s.Chunks...)
	if s.Lacking && !s.Partial {
		s.Lacking, s.Changed = false, true
	}
}

// unreadable is a value that is shown and has lost a chunk.
type unreadable struct {
	path  string
	since int64 // agent time, Unix milliseconds
}

// noteUnreadable notes whether the slot that a path shows has lost a chunk.
func (l *Loop) noteUnreadable(key record.Tag, shown *view.Slot, since int64) {
	if shown == nil || !shown.Partial || shown.Over(l.Clock.Milli()) {
		delete(l.unreadable, key)
	} else if _, known := l.unreadable[key]; !known {
		l.unreadable[key] = unreadable{shown.Path, since}
	}
}

// alarmLost raises or ends the alarm about values that have been unreadable since an agent time, or longer.
func (l *Loop) alarmLost(since int64) {
	var paths []string
	for _, u := range l.unreadable {
		if u.since <= since {
			paths = append(paths, u.path)
		}
	}
	message := ""
	if len(paths) > 0 {
		message = fmt.Sprintf("%d large values cannot be read: parts are damaged or missing here, and no agent has sent them; the first is %s",
			len(paths), slices.Min(paths))
	}
	if message != l.lostAlarm {
		l.lostAlarm = message
		l.Alarm("value-lost", message)
	}
}
