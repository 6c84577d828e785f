package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/record"
)

// With SwapDirectory all files lie in a generation, a directory with one state of the prefix. One link in the root leads to
// the live generation, and each name in the root is a link through it:
//
//	tls.crt                            -> .syncagent-data/tls.crt
//	tls.key                            -> .syncagent-data/tls.key
//	.syncagent-data                    -> .syncagent-data-5f1c3ab29d77e014
//	.syncagent-data-5f1c3ab29d77e014/     tls.crt tls.key
//
// A change is staged whole, with hard links to what stays, becomes a generation, and goes live by replacing the one link.
// The generation before it stays for a while, for programs that have it open.
const (
	liveLink        = ours + "-data"
	generationStart = liveLink + "-"
	// generationGrace is how long a generation stays after another one has replaced it.
	generationGrace = 30 * time.Second
)

// Swap says how a change becomes visible.
type Swap string

// The kinds of Swap.
const (
	SwapFiles     Swap = "files"     // file by file, in one go
	SwapDirectory Swap = "directory" // all at one instant
)

// generations keeps the files of a mirror with SwapDirectory.
type generations struct {
	*session
	live folder // the live generation; nil: none
}

// swaps reports whether the files lie, or will lie, in generations.
func (m *Mirror) swaps() bool { return m.o.Swap == SwapDirectory }

// openLive sets s.tree to the tree of the files: that of the live generation, or of the root.
func (s *generations) openLive() error {
	s.closeLive()
	dir := s.j.now().shown
	if dir == "" {
		s.tree = s.top
		return nil
	}
	var err error
	s.live, err = openGeneration(s.root.r, dir)
	s.tree = newTree(s.live, s.m.owner, s.m.group, s.m.verified)
	return err
}

// openGeneration returns nil if somebody took the generation away.
func openGeneration(root folder, dir string) (folder, error) {
	d, err := openDir(root, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !isReason(err) {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	return d, nil
}

func (s *generations) closeLive() {
	if s.live != nil {
		s.tree.close()
		s.live = nil
	}
}

// checkLive returns an error unless the live generation is still the directory of its name, and repairs the link to it.
func (s *generations) checkLive() error {
	if !s.m.swaps() {
		return nil
	}
	dir := s.j.now().shown
	if s.live == nil {
		return fmt.Errorf("check %s: %w", dir, fs.ErrNotExist) // the next session begins with an empty one
	}
	open, err := s.live.Stat()
	named, gone := s.root.r.Lstat(dir)
	err = errors.Join(err, gone)
	if err == nil && !sameFile(open, named) {
		err = errSwapped
	}
	if err != nil {
		return fmt.Errorf("check %s: %w", dir, err)
	}
	if to, err := s.root.r.Readlink(liveLink); err != nil || to != dir {
		return s.switchTo(dir)
	}
	return nil
}

// goLive makes a generation of what is staged, and shows it.
func (s *generations) goLive(ctx context.Context, p plan, files []staged) error {
	if kept, err := s.keepReplaced(files); err != nil || len(kept) < len(files) {
		return err
	}
	var o outcome
	for _, i := range slices.Concat(p.clear, p.remove, p.forget) {
		o.Gone = append(o.Gone, i.gone())
	}
	dir, err := s.promote()
	if err != nil {
		return err
	}
	n := line{Swap: &swap{Dir: dir}}
	if len(s.m.o.Trial) > 0 {
		var paths []string
		for _, g := range o.Gone {
			paths = append(paths, g.Path)
		}
		for _, f := range files {
			paths = append(paths, f.item.path)
		}
		n.Trial, n.Live = s.j.tried(paths), true // it is shown as a whole, or not at all
	}
	if err := s.show(n, files, o); err != nil {
		return err
	}
	return s.trial.concludeTrial(ctx)
}

// remainingFiles returns the files in the live generation that the plan does not remove, also those that somebody else put there.
func (s *generations) remainingFiles(p plan) (set, error) {
	stay := set{}
	if err := s.tree.walk(".", func(path string) error { stay[path] = true; return nil }); err != nil {
		return nil, fmt.Errorf("list the files shown: %w", err)
	}
	for _, i := range slices.Concat(p.clear, p.remove) {
		delete(stay, i.path)
	}
	return stay, nil
}

// promote makes a generation of what is staged, durably, and returns its name.
func (s *generations) promote() (dir string, err error) {
	if err := s.top.makeDirs(nextDir); err != nil {
		return "", err
	}
	if err := s.top.sync(); err != nil {
		return "", err
	}
	s.top.closeDirs()
	dir = generationStart + randomHex(nameBytes)
	if err := s.root.r.Rename(nextDir, s.root.r, dir); err != nil {
		return "", err
	}
	d, err := openDir(s.root.r, dir)
	if err != nil {
		return "", err
	}
	return dir, errors.Join(d.SetAttrs(s.m.owner, s.m.group, dirMode), d.Sync(), d.Close(), s.root.r.Sync())
}

// show makes the generation that n names live. Files and o are the outcome.
func (s *generations) show(n line, files []staged, o outcome) error {
	// From here on a crash finishes forward.
	n.Swap.Was, n.Swap.Gone, n.Staged = s.j.now().shown, o.Gone, stagedLines(files)
	if err := s.j.append(n); err != nil {
		return err
	}
	return s.finishSwap(files, o)
}

// finishSwap carries out the last swap in the journal. After a crash a part of it may have been done.
func (s *generations) finishSwap(files []staged, o outcome) error {
	now := s.j.now().swap
	// New names appear with the generation: until then their links lead nowhere.
	if err := s.earlyLinks(files); err != nil {
		return err
	}
	if err := s.switchTo(now.Dir); err != nil {
		return err
	}
	if err := s.openLive(); err != nil {
		return err
	}
	if err := s.links(func(name string) bool {
		return now.Was == "" || slices.ContainsFunc(files, func(f staged) bool { return first(f.item.path) == name })
	}); err != nil {
		return err
	}
	for n, f := range files { // a name may stay replaced: no trigger runs for each attempt to change that
		files[n].seen = f.seen || f.item.drifted() && !s.isLink(first(f.item.path))
	}
	s.retire(now.Was)
	return s.recordOutcome(line{}, o, files)
}

// recoverSwap finishes the swap that a crash interrupted.
func (s *generations) recoverSwap(now *swap) error {
	var files []staged
	o := outcome{Gone: now.Gone}
	for _, f := range s.j.now().staged {
		b, err := f.base()
		if err != nil {
			return err
		}
		files = append(files, inPlaceAs(f.Path, b))
		o.Failed = append(o.Failed, f.Path)
	}
	d, err := openGeneration(s.root.r, now.Dir)
	if err != nil {
		return err
	}
	if d != nil {
		_ = d.Close() // opened for reading
		o.Failed = nil
		return s.finishSwap(files, o)
	}
	// Somebody removed the generation: the swap failed, and the mirror begins with an empty one.
	return errors.Join(s.recordOutcome(line{Swap: &swap{}, Tried: true}, outcome{Failed: o.Failed}, nil), s.openLive())
}

// switchTo makes the one link lead to a generation.
func (s *generations) switchTo(dir string) error {
	return errors.Join(s.linkTo(dir, liveLink), s.root.r.Sync())
}

// linkTo makes a symbolic link, in place of whatever has its name except a directory.
func (s *generations) linkTo(target, name string) error {
	temp := tempName()
	if err := s.root.r.Symlink(target, temp); err != nil {
		return err
	}
	if err := s.root.r.Rename(temp, s.root.r, name); err != nil {
		return errors.Join(err, s.root.r.Remove(temp))
	}
	return nil
}

// rollBackSwap makes the generation before the one on trial live again.
func (s *generations) rollBackSwap(trial []triedFile) error {
	files, gone, err := asBefore(trial)
	if err != nil {
		return err
	}
	before := s.j.now().before
	if err := s.restoreGeneration(before); err != nil {
		return err
	}
	return s.show(line{Tried: true, Swap: &swap{Dir: before}}, files, outcome{Gone: gone})
}

// The names in the root of a mirror that swaps are links through the one to the live generation.

// earlyLinks makes the links for new names that nothing else has.
func (s *generations) earlyLinks(files []staged) error {
	for _, f := range files {
		name := first(f.item.path)
		if err := s.root.r.Symlink(liveLink+"/"+name, name); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// links makes every name of the live generation a link in the root, and removes links that lead nowhere any more. What somebody else
// put in place of a link is a local change, see observe; force returns the names where it is replaced.
func (s *generations) links(force func(name string) bool) error {
	if s.live == nil {
		return nil
	}
	names, err := s.live.Entries()
	if err != nil {
		return fmt.Errorf("list the files shown: %w", err)
	}
	shown := set{liveLink: true}
	for _, e := range names {
		shown[e.Name()] = true
		if err := s.link(e.Name(), force(e.Name())); err != nil {
			if general := s.fail(e.Name(), err); general != nil {
				return general
			}
		}
	}
	return s.dropLinks(shown)
}

// link makes one name a link, if it is none.
func (s *generations) link(name string, force bool) error {
	info, err := s.root.r.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.root.r.Symlink(liveLink+"/"+name, name)
	case err != nil, s.isLink(name):
		return err
	case info.IsDir():
		return s.replaceDir(name)
	case force:
		return s.linkTo(liveLink+"/"+name, name)
	}
	return nil
}

// observe sets i.have to what programs see at the path.
func (s *session) observe(i *item) error {
	err := s.tree.observe(i)
	if s.generations.live == nil || i.have.kind == absent {
		return err
	}
	if _, gone := s.root.r.Lstat(first(i.path)); gone == nil && !s.generations.isLink(first(i.path)) {
		i.have = have{kind: other} // somebody put something else in place of the link
	}
	return err
}

// isLink reports whether a symbolic link is one of ours.
func (s *generations) isLink(name string) bool {
	to, err := s.root.r.Readlink(name)
	return err == nil && to == liveLink+"/"+name
}

// replaceDir puts a link in place of a directory that the mirror made before it swapped, if it holds no files of others. For
// an instant there is neither.
func (s *generations) replaceDir(name string) error {
	var below []string
	ours := s.j.madeDir(name)
	err := s.top.walk(name, func(path string) error {
		_, known := s.j.at(path)
		ours = ours && known
		return nil
	})
	if err != nil || !ours {
		return nil //nolint:nilerr // whatever it is, it stays, and is in the way of the files
	}
	for d := range s.j.dirs() {
		if record.Covers(name, d) {
			below = append(below, d)
		}
	}
	if err := s.top.clearDir(prevDir); err != nil {
		return err
	}
	if err := s.root.r.Rename(name, s.root.r, prevDir); err != nil {
		return err
	}
	if err := s.root.r.Symlink(liveLink+"/"+name, name); err != nil {
		return err
	}
	return errors.Join(s.recordOutcome(line{}, outcome{Unmade: below}, nil), s.top.clearDir(prevDir))
}

// convert changes the root to the layout of Options.Swap, if it has the other one.
func (s *generations) convert() error {
	switch {
	case s.m.swaps() && s.live == nil:
		return s.swapIn()
	case !s.m.swaps() && s.j.now().shown != "":
		return s.swapOut()
	}
	return nil
}

// swapIn makes a first generation of the files that the mirror has written so far.
func (s *generations) swapIn() error {
	if err := s.top.clearDir(nextDir); err != nil {
		return err
	}
	if s.j.now().shown == "" {
		var paths []string
		s.j.eachFile(func(path string) {
			i := item{path: path}
			if err := s.top.observe(&i); err == nil && i.have.kind == regular {
				paths = append(paths, path)
			}
		})
		if err := s.linkNext("", paths); err != nil {
			return fmt.Errorf("make a first generation: %w", err)
		}
	}
	dir, err := s.promote()
	if err != nil {
		return fmt.Errorf("make a first generation: %w", err)
	}
	// If a generation was live before, it is gone.
	if err := s.recordOutcome(line{Swap: &swap{}}, outcome{}, nil); err != nil {
		return err
	}
	return s.show(line{Swap: &swap{Dir: dir}}, nil, outcome{})
}

// swapOut moves the files of the live generation into the root. After a crash it continues with those that are left.
func (s *generations) swapOut() error {
	dirs := set{}
	s.j.eachFile(func(path string) {
		for d := parent(path); d != "."; d = parent(d) {
			dirs[d] = true
		}
	})
	if err := s.j.append(line{Made: slices.Sorted(maps.Keys(dirs))}); err != nil {
		return err
	}
	if s.live != nil {
		entries, err := s.live.Entries()
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := s.moveOut(e.Name()); err != nil {
				return err
			}
		}
	}
	if err := s.dropLinks(nil); err != nil {
		return err
	}
	if err := s.recordOutcome(line{Swap: &swap{}}, outcome{}, nil); err != nil {
		return err
	}
	return s.openLive()
}

// dropLinks removes the links of the mirror, except some.
func (s *generations) dropLinks(except set) error {
	entries, err := s.root.r.Entries()
	if err != nil {
		return fmt.Errorf("list the root: %w", err)
	}
	for _, e := range entries {
		if !except[e.Name()] && e.Type()&fs.ModeSymlink != 0 && (e.Name() == liveLink || s.isLink(e.Name())) {
			err = errors.Join(err, s.root.r.Remove(e.Name()))
		}
	}
	return errors.Join(err, s.root.r.Sync())
}

// moveOut moves a file or directory of the live generation into the place of its link.
func (s *generations) moveOut(name string) error {
	if s.isLink(name) {
		if err := s.root.r.Remove(name); err != nil {
			return err
		}
	}
	if _, err := s.root.r.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err // a local change has the name
	}
	return s.live.Rename(name, s.root.r, name)
}
