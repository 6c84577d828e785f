package mirror

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/record"
)

const (
	maxEdits = 1000    // in one write
	maxBytes = 8 << 20 // of values in one write, before the last one
)

// publisher writes local changes to the source, in ModePush and ModeBoth.
type publisher struct {
	*session
	settling  map[string]time.Time // local changes that wait until all are complete -> since when
	missing   map[string]time.Time // since when files that the mirror knows are gone, for as long as that is looked at
	special   set                  // links and devices, which are not published
	settleFor time.Duration        // how long a local change must have been left alone
	openFor   time.Duration        // how long one waits for a program that has the file open
}

// edit is a local change on its way into the source.
type edit struct {
	item item
	Edit
	large bool // the content goes as a stream, and the edit alone
	base  base // without its version
}

// publish writes local changes to the source: new files before deletes, so that a file which was only replaced or moved is
// never missing.
func (s *publisher) publish(ctx context.Context, p *plan) error {
	if s.changedSincePlan(slices.Concat(p.push, p.conflict, p.drop)) {
		return nil
	}
	for _, i := range p.conflict {
		if err := s.resolve(ctx, i, p); err != nil {
			return err
		}
	}
	adopted, err := s.sameContent(ctx, untracked(p.push))
	if err != nil {
		return err
	}
	var batch []edit
	size := 0
	flush := func() error {
		err := s.write(ctx, batch)
		batch, size = nil, 0
		return err
	}
	for _, i := range slices.Concat(p.push, p.drop) {
		same := adopted[i.path]
		e, ok, err := s.edit(i, same)
		if err != nil {
			return err
		}
		if _, changes := s.settling[i.path]; !ok && changes && i.waited < maxSettling {
			return nil // the others may belong to it
		}
		if !ok {
			continue
		}
		if same && !i.modeChanged(s.m.o.PreserveMode) {
			e.base.version = i.want.version
			if err := s.markInSync([]edit{e}); err != nil {
				return err
			}
			continue
		}
		if e.large { // before the others, which stay together
			if err := s.write(ctx, []edit{e}); err != nil {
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

// untracked returns the items that both sides have and that the journal does not know.
func untracked(items []item) []item {
	return slices.DeleteFunc(slices.Clone(items), func(i item) bool { return i.based || !i.wanted })
}

// edit makes an edit of an item, with the file's content. Hashed asks for the hash of a large one before it is written. Not ok: the path fails, or somebody is changing the file.
func (s *publisher) edit(i item, hashed bool) (e edit, ok bool, err error) {
	abs := s.want.absolute(i.path)
	e = edit{item: i, Edit: Edit{Path: abs}}
	if i.wanted {
		e.Shown = i.want.version
	}
	if err := record.CheckPath(abs); err != nil {
		return e, false, s.fail(i.path, err)
	}
	if record.Reserved(abs) {
		return e, false, s.fail(i.path, errReserved)
	}
	if why := checkName(i.path); why != "" {
		return e, false, s.fail(i.path, errors.New(why))
	}
	if i.have.kind != regular {
		e.Delete = true
		return e, true, nil
	}
	e.large = i.have.size > record.MaxInlineValue
	if most, refused := s.m.tooLarge[i.path]; refused && i.have.size >= most.size && time.Since(most.at) < refusedFor {
		return e, false, s.fail(i.path, most.err)
	}
	switch {
	case e.large && hashed:
		e.base, err = s.tree.sum(i.path, i.have.fingerprint)
	case e.large:
		e.base.size = i.have.size // the hash comes with the only reading of the file, in write
	default:
		e.Value, err = s.tree.read(i.path, i.have.fingerprint)
		e.base = base{hash: sha256.Sum256(e.Value), size: int64(len(e.Value))}
	}
	if err != nil {
		return e, false, s.readFailed(i, err)
	}
	e.base.mode = i.have.mode
	e.Mode = cmp.Or(i.newMode(s.m.o.PreserveMode, s.m.o.FileMode), i.want.given)
	return e, true, nil
}

// readFailed handles a file that could not be read as a whole.
func (s *publisher) readFailed(i item, err error) error {
	if errors.Is(err, errSwapped) || errors.Is(err, fs.ErrNotExist) {
		s.settling[i.path] = time.Now().Add(-i.waited) // it is changing at this moment
		return nil
	}
	return s.fail(i.path, err)
}

// errUnread wraps why the content of a file could not be read as a whole.
var errUnread = errors.New("the file cannot be read")

// write puts edits into the source: all at once, or one by one if one of them is not possible.
func (s *publisher) write(ctx context.Context, batch []edit) error {
	if len(batch) == 0 {
		return nil
	}
	err := s.put(ctx, batch)
	if err == nil {
		return s.markInSync(batch)
	}
	if len(batch) == 1 || !errors.Is(err, ErrConflict) && !errors.Is(err, ErrRefused) {
		return s.writeFailed(ctx, batch[0], err)
	}
	for _, e := range batch {
		if err := s.write(ctx, []edit{e}); err != nil {
			return err
		}
	}
	return nil
}

// put is the call of the source for write. It sets the versions of the edits.
func (s *publisher) put(ctx context.Context, batch []edit) error {
	edits := make([]Edit, len(batch))
	for n := range batch {
		edits[n] = batch[n].Edit
	}
	var content *unchangedFile
	if batch[0].large {
		var err error
		content, err = s.tree.openUnchanged(batch[0].item.path, batch[0].item.have.fingerprint)
		if err != nil {
			return fmt.Errorf("%w: %w", errUnread, err)
		}
		defer content.Close() //nolint:errcheck // read only
		edits[0].Content = content
	}
	v, err := s.m.sink.Write(ctx, edits)
	if content != nil && content.failed != nil {
		return fmt.Errorf("%w: %w", errUnread, content.failed)
	}
	if err != nil {
		return err
	}
	if content != nil {
		batch[0].base.hash = hash(content.sum.Sum(nil))
	}
	for n := range batch {
		batch[n].base.version = v
		batch[n].base.version.Index += uint16(n)
	}
	return nil
}

// writeFailed handles an error of put for a single edit. It returns errors that concern more than its path.
func (s *publisher) writeFailed(ctx context.Context, e edit, err error) error {
	switch {
	case errors.Is(err, errUnread):
		return s.readFailed(e.item, err)
	case errors.Is(err, ErrConflict):
		return s.compareAgain(ctx, e)
	case !errors.Is(err, ErrRefused):
		return fmt.Errorf("write %s: %w", s.m.o.Prefix, err)
	case e.large && errors.Is(err, ErrTooLarge):
		s.m.tooLarge[e.item.path] = refusedFile{e.item.have.size, err, time.Now()}
	}
	return s.fail(e.item.path, err)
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
func (s *publisher) compareAgain(ctx context.Context, e edit) error {
	s.outdated++
	if e.Shown.IsZero() {
		return nil
	}
	absences, err := s.m.src.Absences(ctx, map[string]record.Version{e.Path: e.Shown})
	if err != nil {
		return fmt.Errorf("ask for the version of %s: %w", e.Path, err)
	}
	if absences[e.Path] == Withdrawn {
		s.want.remove(e.Path, s.mark)
	}
	return nil
}

// recordWritten notes in the journal that the source has the edits.
func (s *publisher) recordWritten(batch []edit) error {
	var n line
	o := outcome{}
	for _, e := range batch {
		if e.Delete {
			o.Gone = append(o.Gone, goneFile{Path: e.item.path})
		} else {
			n.Staged = append(n.Staged, stage(e.item.path, "", e.base))
		}
	}
	n.Done = &o
	return s.j.append(n)
}

// markInSync records that source and directory are equal now.
func (s *publisher) markInSync(batch []edit) error {
	if err := s.recordWritten(batch); err != nil {
		return err
	}
	for _, e := range batch {
		if e.Delete {
			s.want.remove(e.Path, func(string) {})
		} else {
			s.want.put(File{
				Path: e.Path, Version: e.base.version, Mode: e.Mode, Size: e.base.size, Expires: e.Expires,
			}, func(string) {})
		}
		delete(s.dirty, e.item.path)
		if known, ok := s.m.feedback[e.item.path]; ok {
			known.version = e.base.version
			s.m.feedback[e.item.path] = known
		}
	}
	return nil
}

// recent is the age of a version below which its history takes another value. The value is kept until a week after the version was
// written, however late it came.
const recent = 24 * time.Hour

// resolve decides between two edits of one path. The later one wins. Nothing is lost: what the source had stays in its history,
// and a local edit that loses goes there, too, or into a file of its own.
func (s *publisher) resolve(ctx context.Context, i item, p *plan) error {
	same, err := s.sameContent(ctx, []item{i})
	if err != nil {
		return err
	}
	if same[i.path] || i.localWins() {
		p.push = append(p.push, item{path: i.path, want: i.want, wanted: true, have: i.have, changed: i.changed})
		return nil
	}
	if s.m.o.ConflictCopy != "" {
		return s.keepConflictCopy(i, p)
	}
	if time.Since(i.want.version.HLC.Time()) > recent {
		i.based = false // so the local file is kept as one that the mirror did not write
		p.write = append(p.write, i)
		return nil
	}
	e, ok, err := s.edit(i, true)
	if err != nil || !ok {
		return err
	}
	e.Past = true
	batch := []edit{e}
	if err := s.put(ctx, batch); err != nil {
		return s.writeFailed(ctx, e, err)
	}
	if err := s.recordWritten(batch); err != nil { // a file that cannot be replaced yet is no other edit in the next pass
		return err
	}
	i.base, i.based = batch[0].base, true
	p.write = append(p.write, i)
	s.m.o.Log.Info("two edits of a path, the later one is the source's", "dir", s.m.o.Dir, "path", e.Path)
	return nil
}

// keepConflictCopy links a local file that lost to a name of its own, under which it is put; that of the source takes its place.
func (s *publisher) keepConflictCopy(i item, p *plan) error {
	aside, err := s.linkCopy(i)
	if err == nil && i.have.mode != i.want.mode { // the editor may have given a key the mode of any new file
		err = s.tree.chmod(aside, i.want.mode)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s.fail(i.path, err)
	}
	if err := s.tree.observe(&i); err != nil { // the link changed the time
		return s.fail(i.path, err)
	}
	p.write = append(p.write, i)
	s.m.o.Log.Info("two edits of a path, the earlier one is kept as a copy", "dir", s.m.o.Dir, "path", s.want.absolute(i.path))
	return nil
}

// linkCopy gives the file its name as a conflict copy, unless an interrupted pass did so. Several edits can have the same time,
// as after cp -p or on a file system that counts seconds: then the later copy is named after the next free millisecond.
func (s *publisher) linkCopy(i item) (string, error) {
	for at := i.have.wrote; ; at = at.Add(time.Millisecond) {
		aside := copyName(i.path, s.m.o.ConflictCopy, at)
		info, err := s.tree.lstat(aside)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			s.settling[aside] = time.Now()
			return aside, s.tree.link(i.path, aside)
		case err != nil || fingerprintOf(info).inode == i.have.fingerprint.inode:
			return aside, err
		}
	}
}

// copyName returns a/b.conflict-HOST-20060102T150405.000.conf for a/b.conf.
func copyName(rel, host string, at time.Time) string {
	ext := path.Ext(name(rel))
	if ext == name(rel) { // a dot file
		ext = ""
	}
	host = strings.Map(func(r rune) rune {
		if r == '/' || r < 0x20 {
			return '-'
		}
		return r
	}, host)
	return strings.TrimSuffix(rel, ext) + ".conflict-" + host + "-" + at.UTC().Format("20060102T150405.000") + ext
}

func (s *session) driftReason(i item) string {
	switch {
	case s.m.o.Mode == ModePull:
		return "it was changed on this host"
	case i.have.kind == other:
		return "it is no regular file"
	}
	return "it was changed in the store by somebody else"
}
