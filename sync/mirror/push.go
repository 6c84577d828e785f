package mirror

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"syncagent/internal/conflict"
	"syncagent/internal/record"
	"syncagent/internal/text/lfs"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

const (
	maxEdits = 1000    // in one write
	maxBytes = 8 << 20 // of values in one write, before the last one
)

// publisher writes local changes to the source, in ModePush and ModeBoth.
type publisher struct {
	site
	sink     Sink
	fetcher  *fetcher
	settler  *settler
	feedback *feedbacks
	tooLarge map[string]refusedFile // by path; it outlasts the session

	conflicts *conflicts
	hazards   *hazards
	shelters  *shelters
}

// edit is a local change on its way into the source.
type edit struct {
	item plan.Item
	Edit
	large bool      // the content goes as a stream, and the edit alone
	base  plan.Base // without its version

	stored     uint16 // the mode that the value has afterwards
	bare       uint16 // the one that it gets when its directories are open
	recognised bool   // see File
}

// publish writes local changes to the source: new files before deletes, so that a file which was only replaced or moved is
// never missing.
func (pub *publisher) publish(ctx context.Context, p *plan.Plan) error {
	pub.pauseFeedback(p)
	if err := pub.keepClosed(ctx, p); err != nil {
		return err
	}
	if err := pub.conflicts.noteRemovals(ctx, p); err != nil {
		return err
	}
	if pub.settler.changedSincePlan(slices.Concat(p.Push, p.Conflict, p.Delete)) {
		return nil
	}
	if err := pub.resolve(ctx, p); err != nil {
		return err
	}
	adopted, err := pub.fetcher.SameContent(ctx, untracked(p.Push))
	if err != nil {
		return err
	}
	kept, err := pub.keptModes(ctx, p.Push)
	if err != nil {
		return err
	}
	var batch []edit
	size := 0
	flush := func() error {
		err := pub.write(ctx, batch)
		batch, size = nil, 0
		return err
	}
	for _, i := range slices.Concat(p.Push, p.Delete) {
		same := adopted[i.Path]
		i.Published = i.Published || same
		e, ok, err := pub.edit(i, same)
		if err != nil {
			return err
		}
		stillChanges := pub.settler.waits(i.Path) && i.Waited < plan.MaxSettling
		if !ok && stillChanges {
			return nil // the others may belong to it
		}
		if !ok {
			continue
		}
		e.bare = kept.bareOf(e)
		if same && !i.ModeChanged(pub.o.PreserveMode) {
			e.base.Version, e.bare = i.Desired.Version, e.stored
			if err := pub.markInSync([]edit{e}); err != nil {
				return err
			}
			continue
		}
		if e.large { // before the others, which stay together
			if err := pub.write(ctx, []edit{e}); err != nil {
				return err
			}
			continue
		}
		batch = append(batch, e)
		size += len(e.Value)
		if len(batch) == maxEdits || size >= maxBytes {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

// pauseFeedback takes the changes out of the plan that have to wait, and names them.
func (pub *publisher) pauseFeedback(p *plan.Plan) {
	for _, list := range []*[]plan.Item{&p.Push, &p.Conflict} {
		*list = slices.DeleteFunc(*list, func(i plan.Item) bool {
			mayEcho := pub.o.Mode == ModeBoth && i.OnDisk.Kind == plan.Regular
			if !mayEcho || !pub.feedback.count(i, time.Now()) {
				return false
			}
			pub.todo.setFailing(i.Path, whyFeedback)
			return true
		})
	}
}

// untracked returns the items that both sides have and that the journal does not know.
func untracked(items []plan.Item) []plan.Item {
	return slices.DeleteFunc(slices.Clone(items), func(i plan.Item) bool { return i.HasBase || !i.HasDesired })
}

// edit makes an edit of an item, with the file's content. Hashed asks for the hash of a large one before it is written. Not ok: the path fails, or somebody is changing the file.
func (pub *publisher) edit(i plan.Item, hashed bool) (e edit, ok bool, err error) {
	abs := pub.o.absolute(i.Path)
	e = edit{item: i, Path: abs}
	if i.HasDesired {
		e.Shown = i.Desired.Version
	}
	if err := pub.checkPath(i.Path); err != nil {
		return e, false, pub.todo.fail(i.Path, err)
	}
	if i.OnDisk.Kind != plan.Regular {
		e.Delete = true
		return e, true, nil
	}
	if pub.o.Mode == ModeBoth && !i.HasDesired { // the version that the file has had is no rival, however old the file looks
		e.YieldsAfter = time.UnixMilli(max(i.OnDisk.EditTime().UnixMilli(), i.Base.Version.HLC.Milli(), 1))
	}
	if i.WasThere() && i.OnDisk.ModTime.Equal(i.Base.Found) { // it is no edit, however new it looks
		e.YieldsAfter = time.UnixMilli(1)
	}
	e.large = i.OnDisk.Size > record.MaxInlineValue
	most, refused := pub.tooLarge[i.Path]
	stillTooLarge := refused && i.OnDisk.Size >= most.size
	if stillTooLarge && time.Since(most.at) < refusedFor {
		return e, false, pub.todo.fail(i.Path, most.err)
	}
	switch {
	case e.large && hashed:
		e.base, err = pub.dir.files().Sum(i.Path, i.OnDisk.Fingerprint)
	case e.large:
		e.base.Size = i.OnDisk.Size // the hash comes with the only reading of the file, in write
	default:
		e.Value, err = pub.dir.files().Read(i.Path, i.OnDisk.Fingerprint)
		e.base = plan.Base{Hash: sha256.Sum256(e.Value), Size: int64(len(e.Value))}
	}
	if err != nil {
		return e, false, pub.readFailed(i, err)
	}
	isNewContent := !hashed && (!isOwn(i) || !i.OnDisk.SameAsBase)
	if isNewContent && lfs.IsPointer(e.Value) { // it would replace the real file on all hosts
		return e, false, pub.todo.fail(i.Path, lfs.ErrPointer)
	}
	e.base.Mode = i.OnDisk.Mode
	e.base.Forced = i.OnDisk.Forced
	if err := pub.setModes(&e); err != nil {
		return e, false, pub.readFailed(i, err)
	}
	e.Expires = i.Desired.Expires
	if original, ok := pub.desired.At(layout.OriginalOf(i.Path)); ok && !i.HasDesired { // a conflict copy holds the same kind of secret
		e.Expires = original.Expires
		if original.SourceMode != 0 {
			e.Mode = i.Closed.Limit(uint16(narrowed(i.OnDisk.Mode, original.Mode)))
			e.stored, e.bare = e.Mode, e.Mode
		}
	}
	if soon := time.Now().Add(time.Second); !e.Expires.IsZero() && e.Expires.Before(soon) {
		e.Expires = soon // the source refuses a time that has passed
	}
	if pub.o.Mode == ModeBoth {
		e.base.Kept = pub.keptOf(e)
	} else if i.Shelter() != 0 { // a host that may only write has no other record of it
		e.base.Kept.Mode = fs.FileMode(e.stored)
	}
	return e, true, nil
}

// checkPath returns why a file cannot be published under its name.
func (pub *publisher) checkPath(rel string) error {
	abs := pub.o.absolute(rel)
	if err := record.CheckPath(abs); err != nil {
		return err
	}
	if record.Reserved(abs) {
		return errReserved
	}
	if why := layout.CheckName(rel); why != "" {
		return errors.New(why)
	}
	return nil
}

// keptOf returns what later versions keep of a file that is published.
func (pub *publisher) keptOf(e edit) plan.Kept {
	i := e.item
	i.Desired = pub.o.desiredOf(File{Mode: e.stored, Recognised: e.recognised})
	next := pub.inheritedAttrs(i)
	if i.WasThere() { // a later file may only wait for the secret of another host
		next.sameContent(i.Desired)
	}
	return next.kept
}

// readFailed handles a file that could not be read as a whole.
func (pub *publisher) readFailed(i plan.Item, err error) error {
	if errors.Is(err, tree.ErrChanged) || errors.Is(err, fs.ErrNotExist) {
		pub.settler.wait(i.Path, i.Waited) // it is changing at this moment
		return nil
	}
	return pub.todo.fail(i.Path, err)
}

var errReserved = errors.New("/.sys is reserved")

// errUnread wraps why the content of a file could not be read as a whole.
var errUnread = errors.New("the file cannot be read")

// write puts edits into the source: all at once, or one by one if one of them is not possible.
func (pub *publisher) write(ctx context.Context, batch []edit) error {
	if len(batch) == 0 {
		return nil
	}
	err := pub.put(ctx, batch)
	if err == nil {
		return pub.markInSync(batch)
	}
	ofOneEdit := errors.Is(err, ErrConflict) || errors.Is(err, ErrRefused)
	if len(batch) == 1 || !ofOneEdit {
		return pub.writeFailed(ctx, batch[0], err)
	}
	for _, e := range batch {
		if err := pub.write(ctx, []edit{e}); err != nil {
			return err
		}
	}
	return nil
}

// put is the call of the source for write. It sets the versions of the edits.
func (pub *publisher) put(ctx context.Context, batch []edit) error {
	edits := make([]Edit, len(batch))
	for n := range batch {
		edits[n] = batch[n].Edit
	}
	var content *tree.UnchangedFile
	if batch[0].large {
		var err error
		content, err = pub.dir.files().OpenUnchanged(batch[0].item.Path, batch[0].item.OnDisk.Fingerprint)
		if err != nil {
			return fmt.Errorf("%w: %w", errUnread, err)
		}
		defer content.Close() //nolint:errcheck // read only
		edits[0].Content = content
	}
	v, err := pub.sink.Write(ctx, edits)
	if content != nil && content.Err() != nil {
		return fmt.Errorf("%w: %w", errUnread, content.Err())
	}
	if err != nil {
		return err
	}
	if content != nil {
		batch[0].base.Hash = content.Hash()
	}
	for n := range batch {
		batch[n].base.Version = v
		batch[n].base.Version.Index += uint16(n)
	}
	return nil
}

// writeFailed handles an error of put for a single edit. It returns errors that concern more than its path.
func (pub *publisher) writeFailed(ctx context.Context, e edit, err error) error {
	switch {
	case errors.Is(err, errUnread):
		return pub.readFailed(e.item, err)
	case errors.Is(err, ErrConflict):
		return pub.compareAgain(ctx, e)
	case !errors.Is(err, ErrRefused):
		return fmt.Errorf("write %s: %w", pub.o.Prefix, err)
	case e.large && errors.Is(err, ErrTooLarge):
		pub.tooLarge[e.item.Path] = refusedFile{e.item.OnDisk.Size, err, time.Now()}
	}
	return pub.todo.fail(e.item.Path, err)
}

// refusedFor is how long the source is not asked again about a file that was too large for it, and is not smaller now.
const refusedFor = time.Hour

type refusedFile struct {
	size int64
	err  error
	at   time.Time
}

// compareAgain has the path of an edit compared again, since the source shows another version than the edit expects. The watch
// will report that version, except to a host that may write the path and not read it: to such a host the source shows nothing.
func (pub *publisher) compareAgain(ctx context.Context, e edit) error {
	pub.todo.outdate(1)
	if e.Shown.IsZero() {
		return nil
	}
	absences, err := pub.src.Absences(ctx, map[string]record.Version{e.Path: e.Shown})
	if err != nil {
		return fmt.Errorf("ask for the version of %s: %w", e.Path, err)
	}
	if absences[e.Path] == Withdrawn {
		pub.desired.Remove(e.Path, pub.todo.mark)
	}
	return nil
}

// recordWritten notes in the journal that the source has the edits.
func (pub *publisher) recordWritten(batch []edit) error {
	var n journal.Record
	o := journal.Outcome{}
	for _, e := range batch {
		if e.Delete {
			o.Gone = append(o.Gone, journal.Gone{Path: e.item.Path})
		} else {
			n.Staged = append(n.Staged, journal.NewFile(e.item.Path, "", e.base))
		}
	}
	n.Done = &o
	return pub.j.Append(n)
}

// markInSync records that source and directory are equal now.
func (pub *publisher) markInSync(batch []edit) error {
	if err := pub.recordWritten(batch); err != nil {
		return err
	}
	for _, e := range batch {
		if e.Delete {
			pub.desired.Remove(e.Path, func(string) {})
		} else {
			f := File{Version: e.base.Version, Mode: e.stored, Recognised: e.recognised, Expires: e.Expires}
			pub.desired.Put(e.Path, pub.o.desiredOf(f), func(string) {})
		}
		pub.todo.done(e.item.Path)
		pub.hazards.notePublished(e)
		pub.shelters.notePublished(e)
		pub.feedback.published(e.item.Path, e.base.Version)
	}
	return nil
}

// recent is the age of a version below which its history takes another value. The value is kept until a week after the version was
// written, however late it came.
const recent = 24 * time.Hour

// resolve decides between the two edits of each conflict in a plan. The later one wins, and the other is saved and reported.
func (pub *publisher) resolve(ctx context.Context, p *plan.Plan) error {
	same, err := pub.fetcher.SameContent(ctx, p.Conflict)
	if err != nil {
		return err
	}
	var found []clash
	for _, i := range p.Conflict {
		c := pub.clashOf(i, i.Desired.Version, conflict.EditToEdit, !i.LocalWins())
		if same[i.Path] || i.LocalWins() {
			p.Push = append(p.Push, plan.Item{
				Path: i.Path, Desired: i.Desired, HasDesired: true, OnDisk: i.OnDisk, ChangedBy: i.ChangedBy,
				Closed: i.Closed, Published: i.Published, Closing: i.Closing,
			})
			if !same[i.Path] {
				found = append(found, c)
			}
			continue
		}
		writes := len(p.Write)
		if err := pub.giveWay(ctx, &c, p); err != nil {
			return err
		}
		if len(p.Write) > writes { // else the file stays for now
			found = append(found, c)
		}
	}
	return pub.conflicts.note(ctx, found)
}

// giveWay plans to replace a local edit that has lost, once that is in the history or in a file of its own.
func (pub *publisher) giveWay(ctx context.Context, c *clash, p *plan.Plan) error {
	i := c.item
	copies := pub.o.ConflictCopy != ""
	if copies && !plan.IsStamp(i.OnDisk.ModTime) { // an edit that a rollback has put back has its copy already
		return pub.keepConflictCopy(c, p)
	}
	if copies || time.Since(i.Desired.Version.HLC.Time()) > recent {
		i.HasBase = false // so the local file is kept as one that the mirror did not write
		p.Write = append(p.Write, i)
		return nil
	}
	e, ok, err := pub.edit(i, true)
	if err != nil || !ok {
		return err
	}
	e.Past = true
	batch := []edit{e}
	if err := pub.put(ctx, batch); err != nil {
		return pub.writeFailed(ctx, e, err)
	}
	if err := pub.recordWritten(batch); err != nil { // a file that cannot be replaced yet is no other edit in the next pass
		return err
	}
	i.Base, i.HasBase = batch[0].base, true
	p.Write = append(p.Write, i)
	pub.o.Log.Info("two edits of a path, the later one is the source's", "dir", pub.o.Dir, "path", e.Path)
	return nil
}

// keepConflictCopy links a local file that lost to a name of its own, under which it is put; that of the source takes its place.
func (pub *publisher) keepConflictCopy(c *clash, p *plan.Plan) error {
	i := c.item
	aside, err := pub.linkCopy(i)
	if mode := narrowed(i.OnDisk.Mode, i.Desired.Mode); err == nil && mode != i.OnDisk.Mode { // an editor may have widened a key
		err = pub.dir.files().Chmod(aside, mode)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return pub.todo.fail(i.Path, err)
	}
	if err := pub.dir.files().Observe(&i); err != nil { // the link changed the time
		return pub.todo.fail(i.Path, err)
	}
	p.Write = append(p.Write, i)
	c.Copy = pub.o.absolute(aside)
	pub.o.Log.Info("two edits of a path, the earlier one is kept as a copy", "dir", pub.o.Dir, "path", pub.o.absolute(i.Path))
	return nil
}

// linkCopy gives the file its name as a conflict copy, unless an interrupted pass did so. Several edits can have the same time,
// as after cp -p or on a file system that counts seconds: then the later copy is named after the next free millisecond.
func (pub *publisher) linkCopy(i plan.Item) (string, error) {
	for at := i.OnDisk.ModTime; ; at = at.Add(time.Millisecond) {
		aside := layout.ConflictCopy(i.Path, pub.o.ConflictCopy, at)
		info, err := pub.dir.files().Lstat(aside)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			pub.settler.wait(aside, 0)
			return aside, pub.dir.files().Link(i.Path, aside)
		case err != nil || tree.FingerprintOf(info).Inode == i.OnDisk.Fingerprint.Inode:
			return aside, err
		}
	}
}

// narrowed returns mode without the rights that limit denies to the group and to others.
func narrowed(mode, limit fs.FileMode) fs.FileMode { return mode & (limit | 0o700) }

// driftReason describes a difference that a mirror leaves as it is.
func driftReason(mode Mode, i plan.Item) string {
	switch {
	case mode == ModePull:
		return "it was changed on this host"
	case i.OnDisk.Kind == plan.Other:
		return "it is no regular file"
	}
	return "it was changed in the store by somebody else"
}
