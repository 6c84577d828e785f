package mirror

import (
	"sync/atomic"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/step"
)

// arrivals has the changes of the source that no pass has taken yet. The goroutine of the watch calls receive, and nothing else.
type arrivals struct {
	site
	renewals *renewals

	box     *inbox      // nil: the source is not watched yet, or at all
	lasting atomic.Bool // the box has a change that is not Change.Expiring, other than a delete
	urgent  atomic.Bool // it has one that is not Change.Listed
	rights  atomic.Bool // the policy has changed
	ended   atomic.Bool // so has the watch
	alone   bool        // the source is away, and the session only takes out what has expired
}

// open returns the box that receive fills from now on.
func (in *arrivals) open() *inbox {
	in.box = newInbox(in.o.Triggers.Complete)
	return in.box
}

// take returns the changes that have come.
func (in *arrivals) take() map[string]Change {
	in.lasting.Store(false)
	in.urgent.Store(false)
	return in.box.Take()
}

// takeRights reports whether the policy has changed since the last call.
func (in *arrivals) takeRights() bool { return in.rights.Swap(false) }

// onlyExpiring reports whether changes have come, and all of them are about values with a TTL.
func (in *arrivals) onlyExpiring() bool {
	return in.box != nil && in.box.Has(func(string, Change) bool { return true }) && !in.hasLasting()
}

// noneFor reports whether the source is watched, and no change of these paths has come.
func (in *arrivals) noneFor(paths []string) bool {
	files := layout.NewSet(paths...)
	return in.box != nil && !in.box.Has(func(path string, _ Change) bool { return files[in.o.relative(path)] })
}

// changing notes that files move although no change was taken.
func (in *arrivals) changing() { in.box.Changing() }

// overtake implements check.Probe.Overtaken. Entries of a list never count, and with gaveWay only what takes a value away does. After a
// crash the trial is finished before the source is watched.
func (in *arrivals) overtake(gaveWay bool) (waits, mayRepair bool) {
	if in.box == nil {
		return !in.once, !in.once && in.sourceHasMoved()
	}
	waits = in.urgent.Load() && in.box.Has(func(path string, c Change) bool {
		return in.filter.Takes(in.o.relative(path)) && (!gaveWay || in.takesAway(c))
	})
	return waits, waits && !gaveWay && in.hasLasting()
}

// hasLasting reports whether a value without a TTL has changed.
func (in *arrivals) hasLasting() bool { return in.lasting.Load() || in.box.Has(in.deletesLasting) }

// deletesLasting reports whether a change deletes anything else than a value with a TTL.
func (in *arrivals) deletesLasting(path string, c Change) bool {
	had, _ := in.desired.At(in.o.relative(path))
	return c.Deleted && !c.Expiring && had.Expires.IsZero()
}

// receive passes a message of the watch to the inbox.
func (in *arrivals) receive(c Change) error {
	if c.Deleted {
		in.noteLease(File{Path: c.Path})
	} else {
		in.noteLease(c.File)
	}
	if !c.More {
		defer in.saveLeases()
	}
	switch {
	case c.Rights:
		in.rights.Store(true)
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
		if !c.Expiring && !c.Deleted {
			in.lasting.Store(true)
		}
		if !c.Listed {
			in.urgent.Store(true)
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

// mayEndValue reports whether a change that waits could leave an expired or revoked value on the disk. The source reports neither for
// a version that has been replaced.
func (in *arrivals) mayEndValue(c Change) bool {
	had, _ := in.desired.At(in.o.relative(c.Path))
	return in.takesAway(c) || c.Expiring || !had.Expires.IsZero() || in.rights.Load()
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
