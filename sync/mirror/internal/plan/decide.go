package plan

// keepUnexplained replaces an action that would remove a file, or take it back to an earlier version, without a reason for that.
func (i *Item) keepUnexplained(a action) action {
	if i.HasBase && i.Base.Adopted() {
		return i.decideAdopted(a)
	}
	back := a == write && i.HasBase && i.OnDisk.SameAsBase && i.Desired.Version.Compare(i.Base.Version) < 0
	switch {
	case a != remove && !back:
		return a
	case i.Absence == Late:
		return await
	case i.Absence == Withdrawn:
		return retain
	}
	return a
}

// decideAdopted replaces an action that an adopted file does not allow.
func (i *Item) decideAdopted(a action) action {
	switch {
	case a == nothing || a == forget:
		return a
	case i.WasThere() && a == write:
		return a
	case i.Absence == Late: // something newer may come
		return await
	case a != remove:
		return a
	case i.Absence == Never:
		return release
	case i.WasThere() && i.Absence == Withdrawn: // the source refuses the file if it hides a value there
		return release
	case i.WasThere():
		return remove
	}
	return retain
}

// editedAfterRollback reports whether a file that a rollback has left is an edit that counts.
func (r *Rules) editedAfterRollback(i Item) bool {
	return i.Base.Left != nil && (r.Direction == Push || i.Edited() && (r.Direction == Both || !r.RestoreDrift))
}

// asEdit returns such an item with the base that the edit was made on.
func (i Item) asEdit() Item {
	i.Base.Version, i.Base.Left = *i.Base.Left, nil
	if i.Base.Version.IsZero() {
		i.Base, i.HasBase, i.OnDisk.SameAsBase = Base{}, false, false
	}
	return i
}

// needsTrial reports whether a path to forget is a removal all the same. Its file is gone, but no command has judged that.
func (r *Rules) needsTrial(i Item) bool {
	return r.Guarded && r.Direction == Pull && r.RestoreDrift && i.OnDisk.Kind == Absent && i.Absence == Gone && !i.Base.Adopted()
}

func (r *Rules) decide(i Item) action {
	switch {
	case i.Ignored && i.HasBase:
		return release
	case i.Ignored:
		return nothing
	case i.Looping:
		return keep
	}
	a := r.decideByDirection(i)
	if i.MountChanged && a != nothing {
		return retain
	}
	return a
}

func (r *Rules) decideByDirection(i Item) action {
	a := decidePull(i, r.RestoreDrift)
	switch r.Direction {
	case Push:
		return decidePush(i, r.RestoreDrift, r.PreserveMode)
	case Both:
		a = decideBoth(i, r.PreserveMode)
	}
	if i.Base.Left != nil { // whatever comes next has to be put in place
		a = remove
		if i.HasDesired {
			a = write
		}
	}
	if r.Confirmed[i.Path] {
		return a
	}
	a = i.keepUnexplained(a)
	if a == release && r.Direction == Both {
		return push // only this host has had the file
	}
	return a
}

// action is the decision about one path.
type action uint8

const (
	nothing  action = iota
	write           // put the wanted content in place of whatever is there
	remove          // the mirror wrote it and it is no longer wanted
	forget          // as remove, but there is nothing of ours on disk any more
	keep            // the change stays, on whatever side it was made
	push            // put the local file into the source
	drop            // the file is gone: delete the path in the source
	conflict        // both sides have an edit
	await           // it would go, but the source may only be behind
	release         // it has a base, but is not the mirror's: only the base goes
	retain          // the source lacks it, but it was not deleted: it stays until an operator confirms
)

// decidePull is the policy of a mirror that pulls. What is wanted is written, over whatever has the name, unless local changes
// are to stay. What is not wanted is removed if and only if the mirror wrote it. A directory never counts as a file of
// the mirror.
func decidePull(i Item, restore bool) action {
	switch {
	case i.HasDesired && !restore && i.Drifted():
		return keep
	case i.HasDesired:
		if i.Unchanged() {
			return nothing
		}
		return write
	case !i.HasBase:
		return nothing
	case i.OnDisk.Kind == Absent, i.OnDisk.Kind == Directory:
		return forget
	default:
		return remove
	}
}

// decidePush is the policy of a mirror that pushes: a local change is put. What others changed in the source stays,
// unless restore is set; it is never taken over.
func decidePush(i Item, restore bool, preserve bool) action {
	switch {
	case i.OnDisk.Kind == Other:
		return keep // a link or a device is no content
	case i.OnDisk.Kind == Regular && i.localChange(preserve):
		return push
	case i.OnDisk.Kind == Regular: // unchanged here
		switch {
		case i.Absence == Withdrawn && i.MustClose():
			return push
		case !i.RemoteChange(), i.Absence == Withdrawn: // a host that may not read the path sees no change
			return nothing
		case restore:
			return push
		}
		return keep
	case !i.HasBase:
		return nothing
	case i.RemoteChange() && i.Absence != Withdrawn: // another author wrote it since
		return forget
	}
	return drop
}

// decideBoth is the policy of a mirror that goes both ways.
func decideBoth(i Item, preserve bool) action {
	local, remote := i.localChange(preserve), i.RemoteChange()
	switch {
	case !local && i.Closes:
		return write
	case !local && !remote: // a mode that was set on this host stays
		return nothing
	case !local && i.HasDesired:
		return write
	case !local:
		return remove
	case i.OnDisk.Kind == Other && i.HasBase && !remote:
		return keep // a link or a device is no content, and no removal either
	case !remote && i.OnDisk.Kind == Regular:
		return push
	case !remote:
		return drop
	case i.OnDisk.Kind == Regular && i.HasDesired:
		return conflict
	case i.OnDisk.Kind == Regular:
		return push // an edit beats a removal
	case i.HasDesired:
		return write // here too
	}
	return forget
}
