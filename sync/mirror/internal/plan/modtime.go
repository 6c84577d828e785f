package plan

import (
	"time"

	"syncagent/internal/record"
)

// A file has the time of its version, so that web servers on all hosts give it the same ETag. But BIND and others load a file only if
// it is newer than the last one. Content that would not be newer gets a stamp instead: the present time, in a form that tells it
// from the time of an edit. Unlike a record in the journal, that form stays with the file through a reset or a savepoint.

// stampOffset is how far a stamp lies after a full millisecond. Versions have full milliseconds, and one edit in a million has this offset.
const stampOffset = time.Microsecond

// maxAhead is how far the time of a version can be ahead of this host's clock.
const maxAhead = 10 * time.Minute

// Stamp returns the time for content that replaces a file of the time old. It is later than old, unless that is too far in the future
// to come from another host's clock: such a mistake must not pass to all later versions.
func Stamp(old, now time.Time) time.Time {
	if next := old.Add(time.Millisecond); next.After(now) && old.Sub(now) <= maxAhead {
		now = next
	}
	return now.Truncate(time.Millisecond).Add(stampOffset)
}

// IsStamp reports whether a modification time is one of Stamp.
func IsStamp(t time.Time) bool { return time.Duration(t.Nanosecond())%time.Millisecond == stampOffset }

// IsTimeOf reports whether the mirror may have given the file of a version this modification time.
func IsTimeOf(v record.Version, t time.Time) bool {
	written := v.HLC.Time()
	return v.HLC != 0 && (t.Equal(written) || IsStamp(t) && t.After(written))
}

// EditTime returns the modification time for a comparison with versions. It is zero for a stamp, which is no edit.
func (d *OnDisk) EditTime() time.Time {
	if IsStamp(d.ModTime) {
		return time.Time{}
	}
	return d.ModTime
}
