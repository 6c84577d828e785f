package view

import (
	"errors"

	"syncagent/crdtstore/disk"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// Inherited is what this agent knows of the mode that a put would keep.
type Inherited struct {
	filemode.Before
	Latest record.Version // the version that decides; zero if there is none
	Ask    bool           // a host with other rights or more history may know better
	Found  bool           // lower slots cannot change the result
	Last   *Slot          // the put that has the mode, if this agent holds it
}

// Inherit finds the mode that a put keeps: that of the last put, even if the path was deleted since or has expired. The mode ends with
// the history. Erased says that an order has ended the history early. The slots are in descending order.
func Inherit(slots []*Slot, r *Rules, read Reader, erased bool) (Inherited, error) {
	var in Inherited
	var deleted *Slot // the lowest delete so far
	for _, s := range slots {
		if !r.Decides(s) {
			continue
		}
		if in.Latest.IsZero() {
			in.Latest = s.Version
		}
		err := s.Load(read)
		if err != nil && !errors.Is(err, disk.ErrCorrupt) {
			return in, err
		}
		held := s.Has() && err == nil
		if held && s.Kind == record.KindDelete {
			deleted = s
			continue
		}
		in.Found = true
		switch {
		case held && s.State != Lost:
			in.Mode, in.Recognised, in.Last = s.Mode, s.Recognised, s
			if deleted == nil && s.Visible(r.Now) {
				in.State = filemode.Present
			} else {
				in.Ended = true
			}
		case deleted == nil, erased:
			in.State, in.Ask = filemode.Unknown, true
		case r.replacedLongAgo(s, deleted):
		case r.Reads(s): // hosts that were away, or are new, never get a value that was deleted meanwhile
			in.Ask = true
		default:
			in.State, in.Ask = filemode.Unknown, true
		}
		return in, nil
	}
	switch {
	case erased:
		in.State = filemode.Unknown
	case r.Unsynced:
		in.State = filemode.Unsynced
	}
	return in, nil
}

// Final reports whether waiting or asking would bring nothing.
func (in Inherited) Final() bool { return !in.Ask && in.State != filemode.Unsynced }
