// Package inotify decodes what a program reads from an inotify descriptor. The portable libraries do not report IN_CLOSE_WRITE, and
// only that event says that a file is complete.
package inotify

import (
	"encoding/binary"
	"iter"

	"golang.org/x/sys/unix"
)

// Event is a struct inotify_event.
type Event struct {
	Watch int // what InotifyAddWatch returned; -1 with IN_Q_OVERFLOW
	Mask  uint32
	Name  string // empty for an event of the watched directory itself
}

// Events returns the events of one read. The kernel never splits an event between reads.
func Events(read []byte) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for rest := read; len(rest) >= unix.SizeofInotifyEvent; {
			watch := int32(binary.NativeEndian.Uint32(rest))
			mask := binary.NativeEndian.Uint32(rest[4:])
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(rest[12:]))
			name := unix.ByteSliceToString(rest[unix.SizeofInotifyEvent:end])
			if !yield(Event{Watch: int(watch), Mask: mask, Name: name}) {
				return
			}
			rest = rest[end:]
		}
	}
}
