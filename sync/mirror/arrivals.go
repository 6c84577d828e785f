package mirror

import (
	"sync/atomic"

	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// arrivals has the changes of the source that no pass has taken yet. The goroutine of the watch calls receive, and nothing else.
type arrivals struct {
	site
	renewals *renewals

	box     *inbox      // nil: the source is not watched yet, or at all
	lasting atomic.Bool // the box has a change that is not Change.Expiring
}

// open returns the box that receive fills from now on.
func (in *arrivals) open() *inbox {
	in.box = newInbox(in.o.Triggers.Complete)
	return in.box
}

// take returns the changes that have come.
func (in *arrivals) take() map[string]Change {
	in.lasting.Store(false)
	return in.box.Take()
}

// changing notes that files move although no change was taken.
func (in *arrivals) changing() { in.box.Changing() }

// overtake implements check.Probe.Overtaken. With gaveWay, only what takes a value away counts. After a crash the trial is finished
// before the source is watched.
func (in *arrivals) overtake(gaveWay bool) (waits, mayRepair bool) {
	if in.box == nil {
		return !in.once, !in.once && in.sourceHasMoved()
	}
	waits = in.box.Has(func(path string, c Change) bool {
		return in.filter.Takes(in.o.relative(path)) && (!gaveWay || in.takesAway(c))
	})
	return waits, waits && !gaveWay && in.lasting.Load()
}

// receive passes a message of the watch to the inbox.
func (in *arrivals) receive(c Change) error {
	switch {
	case c.Rights:
		in.box.Wake()
	case c.Path == "":
		in.box.Reach(c.Reached)
	case in.renewals.absorb(c):
		in.box.Skip(c.More)
	default:
		if c.Complete {
			in.o.Triggers.Hurry(c.Version.WriteString())
		}
		in.box.Put(c.Path, c, c.More)
		if !c.Expiring {
			in.lasting.Store(true)
		}
	}
	return nil
}

// takesAway reports whether a change ends a value without a later one: it has expired, was deleted, or its author was revoked.
func (in *arrivals) takesAway(c Change) bool {
	had, _ := in.desired.At(in.o.relative(c.Path))
	if c.MadeOf == "" {
		return c.Deleted || c.Version.Compare(had.Version) < 0
	}
	now := step.ParseValues(c.MadeOf)
	for path, v := range step.ParseValues(had.MadeOf).Shown() {
		if now[path].Compare(v) < 0 {
			return true
		}
	}
	return false
}

// sourceHasMoved reports whether the source has shown anything else than the files when it was listed, apart from values with a TTL.
func (in *arrivals) sourceHasMoved() (moved bool) {
	for path, d := range in.desired.Files {
		b, _ := in.j.Base(path)
		moved = moved || (d.Expires.IsZero() && b.Version != d.Version)
	}
	in.j.EachBase(func(path string, b plan.Base) {
		moved = moved || (b.Expires.IsZero() && !in.desired.Has(path))
	})
	return moved
}
