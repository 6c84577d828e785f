package mirror

import "syncagent/sync/mirror/internal/plan"

// makeNewer sees to it that a staged file is newer than the one that it replaces; see plan.Stamp. If only mode or owner change, it is
// enough that the time does not go back.
func (pl *placer) makeNewer(f staged) {
	if f.temp == "" {
		return
	}
	old, err := pl.dir.top.Shown(f.item.Path)
	if err != nil {
		return // it replaces nothing
	}
	was := f.item.OnDisk
	sameContent := was.SameAsBase && f.item.Base.Hash == f.base.Hash && old.ModTime().Equal(was.ModTime)
	switch {
	case !sameContent:
		pl.dir.top.MakeNewer(f.temp, old)
	case old.ModTime().After(f.base.Version.HLC.Time()):
		pl.dir.top.Touch(f.temp, old.ModTime())
	}
}

// setModTime gives a file that was found in place the time of its version, as it has on other hosts. In a mirror that publishes, the
// time is that of an edit. A file that the mirror has put there never gets older, since the application may not have loaded it yet.
func (pl *placer) setModTime(i plan.Item) {
	at, has := i.Desired.Version.HLC.Time(), i.OnDisk.ModTime
	if pl.o.publishes() || i.Desired.Version.HLC == 0 || has.Equal(at) {
		return
	}
	placed := isOwn(i) || plan.IsStamp(has)
	if !placed || at.After(has) {
		pl.dir.files().Touch(i.Path, at)
	}
}
