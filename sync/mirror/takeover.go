package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"syncagent/internal/filemode"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// Each version is a new file, but applications depend on the owner, group and mode of the old one. The mirror records them when it
// takes a file over, since the file itself may later be removed, replaced or given another mode by mistake.

// succession is how the next version of a path follows the file that is there.
type succession struct {
	old   plan.Predecessor
	info  fs.FileInfo // of old
	at    string      // of old, from the root
	first bool        // old is not the mirror's file
	kept  plan.Kept
}

// inheritedAttrs looks at the file of an item, and decides what its next version keeps.
func (at *site) inheritedAttrs(i plan.Item) succession {
	i.Base, i.HasBase = at.j.Base(i.Path) // the item of a conflict may lack it
	s := succession{at: i.Path, first: !isOwn(i), kept: at.j.Kept(i.Path)}
	if at.dir.hasLive() && (!s.first || at.dir.isLink(layout.First(i.Path))) {
		s.at = at.j.Summary().Generation + "/" + i.Path
	}
	s.old, s.info = at.dir.top.Predecessor(s.at, at.makersOfRoot)
	switch {
	case !s.old.Valid && (s.first || at.o.keepsEdits()):
		s.kept = at.keptOfLink(i.Desired, s.at, s.kept)
	case !s.old.Valid:
	case s.first && stillLost(s.kept, s.old): // a rollback has put a copy in place of the file
	case s.first:
		s.kept = at.keptAtFirst(i, s.found(i.Desired))
	default:
		s.kept = at.keptLater(i, s.found(i.Desired))
	}
	s.kept = s.kept.For(i.Desired)
	return s
}

// found returns the old file. For a template it has only the rights that the mask of its access control list lets through.
func (s *succession) found(d plan.Desired) plan.Predecessor {
	old := s.old
	if old.Valid && d.KeepsMode {
		old.Mode &= s.info.Mode()
	}
	return old
}

// modeFor returns the mode of the next version.
func (s *succession) modeFor(d plan.Desired) fs.FileMode {
	return s.kept.ModeFor(d, plan.Kept{}.WithModeOf(s.found(d)).Mode)
}

// keptOfLink returns what is kept of a symbolic link to a private file, and otherwise k. Anybody can link to any file, so the target's owner
// and group count only for a link of a trusted user.
func (at *site) keptOfLink(d plan.Desired, path string, k plan.Kept) plan.Kept {
	link, err := at.dir.top.Lstat(path)
	if err != nil || at.dir.top.LinkTarget(path) == "" {
		return k
	}
	kept := plan.Kept{Mode: 0o600}
	target, err := os.Stat(filepath.Join(at.o.Dir, path))
	switch {
	case errors.Is(err, fs.ErrPermission): // not even this process may look at it
	case err != nil || !target.Mode().IsRegular() || !filemode.KeepsOthersOut(target.Mode()):
		return k
	case at.dir.top.Trusts(tree.AttrsOf(link).UID):
		owner := tree.AttrsOf(target)
		kept = plan.Kept{Mode: cmp.Or(owner.Mode, kept.Mode), Owned: true, UID: owner.UID, GID: owner.GID, Doubted: !at.dir.top.Trusts(owner.UID)}
	}
	if !keepsMode(d, kept.Mode) {
		kept.Mode = 0
	}
	return kept
}

// keepsMode reports whether the mode of a file that is taken over has a say in the mode of a version.
func keepsMode(d plan.Desired, old fs.FileMode) bool {
	return d.Unchosen() || d.KeepsMode || ((d.YieldsToFile() || d.Recognised) && filemode.KeepsOthersOut(old))
}

// keptAtFirst returns what is kept of a file that the mirror takes over. That is nothing if a new file would be the same.
func (at *site) keptAtFirst(i plan.Item, old plan.Predecessor) (k plan.Kept) {
	if keepsMode(i.Desired, old.Mode) {
		k = k.WithModeOf(old)
	}
	usualMode := k.Mode == 0 || old.Mode == plan.DefaultMode
	if usualMode && old.Usual && old.GID == at.dir.files().InheritedGroup(layout.Parent(i.Path)) {
		return plan.Kept{}
	}
	return k.WithOwnerOf(old)
}

// keptLater returns what is kept of the mirror's own file. A chown counts. A chmod, or another file in its place, counts only where
// the mirror would not undo it.
func (at *site) keptLater(i plan.Item, old plan.Predecessor) plan.Kept {
	k := i.Base.Kept
	closedByHand := i.Desired.KeepsMode && i.ChosenPrivate(old.Mode)
	if closedByHand || at.followsMode(i, old) {
		k = k.WithModeOf(old)
	}
	counts := i.OnDisk.SameAsBase || at.o.keepsEdits() || at.o.renders()
	if !counts || stillLost(k, old) || (old.Usual && !k.Owned && !closedByHand) {
		return k
	}
	next := k.WithOwnerOf(old)
	if i.Desired.KeepsMode && k.Doubted && next.UID != k.UID && !closedByHand { // the mode was the choice of the doubted owner
		next.Mode = 0
	}
	hasSecret := i.OnDisk.SameAsBase && i.Desired.Private() && old.Mode&0o004 == 0
	switch {
	case hasSecret && !k.Doubted:
		next.Doubted = false
	case !i.OnDisk.SameAsBase && next.UID != k.UID && !at.dir.top.Trusts(next.UID):
		next.Doubted = true // not even the owner of the directory gets a secret by replacing its file
	}
	return next
}

// followsMode reports whether the present mode of the mirror's own file replaces the kept one.
func (at *site) followsMode(i plan.Item, old plan.Predecessor) bool {
	d := i.Desired
	switch {
	case d.KeepsMode && old.Makers == plan.AnyUser:
		return true
	case i.Base.Kept.Mode == 0:
		return false
	case d.KeepsMode:
		return !filemode.KeepsOthersOut(old.Mode) && !d.Private()
	case d.Unchosen(), d.Recognised:
		return at.o.publishes() && old.Mode != i.Base.Mode
	}
	return (d.YieldsToFile() || i.Base.Kept.Outweighs(d)) && old.Mode == fs.FileMode(d.SourceMode)
}

// stillLost reports whether a file belongs to this process only because that could not give it the kept owner.
func stillLost(k plan.Kept, old plan.Predecessor) bool { return k.Lost && int(old.UID) == os.Geteuid() }

// sameContent records that the old file has the content of the version. If that is a secret, its owner knows it already.
func (s *succession) sameContent(d plan.Desired) {
	if s.first && d.Private() && s.old.Valid && s.info.Size() > 0 {
		s.kept.Doubted = false
	}
}

// makersOfRoot returns who could have made the mirror's directory: anybody, in a place such as /tmp.
func (at *site) makersOfRoot() plan.Makers {
	const open = fs.ModeSticky | 0o002
	info, err := at.disk.Lstat(filepath.Dir(fsys.Resolve(at.o.Dir)))
	if err != nil || info.Mode()&open == open {
		return plan.AnyUser
	}
	return plan.Trusted
}

// inherit gives a staged file the kept owner and group, and the extended attributes of the file that it replaces. It returns what
// the base of the file keeps.
func (pl *placer) inherit(i plan.Item, s succession, staged fsys.File, b plan.Base) (plan.Kept, error) {
	if s.kept.Doubted {
		old := plan.Item{Path: s.at, Base: b, HasBase: true}
		if pl.dir.top.Observe(&old) == nil && old.OnDisk.SameAsBase {
			s.sameContent(i.Desired)
		}
	}
	owns := s.kept.Owns(i.Desired)
	s.kept.Lost = false
	if owns {
		given, err := pl.dir.top.GiveOwner(staged, s.kept)
		if err != nil {
			return s.kept, err
		}
		s.kept.Lost = !given
	}
	pl.todo.forgetLostAttributes(i.Path)
	switch {
	case !s.old.Valid:
	case pl.dir.top.Trusts(s.old.UID), owns && s.kept.UID == s.old.UID: // an access control list can give away as much as an owner
		pl.inheritAttributes(i, s, staged)
	case pl.dir.ids.user < 0 && (s.old.Makers != plan.Trusted || s.kept.Doubted):
		pl.todo.noteLostOwner(i.Path, "other users can create files in its directory, so it does not stay with "+ownerName(s.old.UID, s.old.GID))
	}
	return s.kept, nil
}

// inheritAttributes copies the extended attributes, and records those that are lost.
func (pl *placer) inheritAttributes(i plan.Item, s succession, staged fsys.File) {
	old, err := pl.dir.top.OpenFile(s.at)
	if err != nil {
		return // it is gone meanwhile, or not ours to read
	}
	defer old.Close() //nolint:errcheck // read only
	if now, err := old.Stat(); err != nil || !fsys.SameFile(now, s.info) {
		return
	}
	narrow := i.GetsMorePrivate(s.old.Mode&s.info.Mode(), pl.o.publishes())
	if lost := fsys.KeepAttributes(old, staged, i.Desired.Mode, narrow); len(lost) > 0 {
		pl.todo.noteLostAttributes(i.Path, strings.Join(lost, ", "))
	}
}

// reportLostOwner reports a file as long as it lacks the owner or group that the process could not give it. That is only a note
// if nobody has lost access. A single run only warns too, since scripts rely on its exit code, unless its one file is private.
func (at *site) reportLostOwner(path string, k plan.Kept) {
	if !k.Lost {
		return
	}
	now, _ := at.dir.files().Predecessor(path, at.makersOfRoot)
	if !now.Valid || at.dir.top.HasOwner(now.UID, now.GID, k) {
		at.todo.forgetLostOwner(path)
		return
	}
	why := fmt.Sprintf("the file is written, but this process may not keep its owner %s, so it belongs to %s",
		ownerName(k.UID, k.GID), ownerName(now.UID, now.GID))
	onePrivateFile := at.o.renders() && now.Mode&0o004 == 0
	if at.dir.ids.user >= 0 { // what the settings choose is not lost
		k.UID = now.UID
	}
	if at.dir.ids.group >= 0 {
		k.GID = now.GID
	}
	if !k.LosesAccess(now.Attrs) || at.once && !onePrivateFile {
		at.todo.noteLostOwner(path, why)
		return
	}
	at.todo.noteDrifted(path, why+": chown it and run the mirror as root, or accept that with the settings owner and group")
}

// ownerName returns "root:www-data", with numbers for unknown names.
func ownerName(uid, gid uint32) string {
	owner, group := fmt.Sprint(uid), fmt.Sprint(gid)
	if u, err := user.LookupId(owner); err == nil {
		owner = u.Username
	}
	if g, err := user.LookupGroupId(group); err == nil {
		group = g.Name
	}
	return owner + ":" + group
}
