package mirror

import (
	"maps"
	"path/filepath"
	"slices"

	"syncagent/internal/selfpath"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// When a mirror gets another prefix, the application must not go on loading the files of the former one. StateDir.Release leaves their
// journal under another name. The next mirror adopts those that nobody has edited, and treats them as files whose values were deleted:
// its commands judge the removal, and the usual holds apply.

// formerFile is that journal. It stays until none of its files is left.
const formerFile = ".former"

// Cede is called before Release. It takes the files that other services are about to keep out of the journal, so that the next mirror
// leaves them in place, however late their new content comes. Their paths are absolute.
func (d StateDir) Cede(dir string, files []string) error {
	return d.eachJournal(func(_ string, j *journal.Journal) error {
		var o journal.Outcome
		j.EachFile(func(path string) {
			if slices.Contains(files, filepath.Join(dir, path)) {
				o.Gone = append(o.Gone, journal.Gone{Path: path})
			}
		})
		if len(o.Gone) == 0 {
			return nil
		}
		return j.Append(journal.Record{Done: &o})
	})
}

// adoptFormer adds these files to the first line of the journal.
func (s *session) adoptFormer(n *journal.Record) error {
	if s.o.Mode != ModePull || s.o.File != "" || !s.state.HasFlag(formerFile) {
		return nil
	}
	former, err := journal.Peek(s.disk, s.state.Path(s.state.Name(formerFile)))
	if err != nil {
		return err
	}
	was := former.Summary()
	if selfpath.In(s.o.Pattern) && selfpath.Matches(s.o.Pattern, was.Header.Prefix) { // only the host has another name
		return nil
	}
	if to, _ := s.dir.root.Dir.Readlink(layout.LiveLink); to != was.Generation {
		return nil
	}
	if was.Generation != "" {
		live, err := openGeneration(s.dir.root.Dir, was.Generation)
		if err != nil || live == nil {
			return err
		}
		defer live.Close() //nolint:errcheck // opened for reading
		n.Swap, n.Done = &journal.Swap{Dir: was.Generation}, &journal.Outcome{}
		defer s.dir.lookInto(live)()
	}
	for _, path := range filesOf(former) {
		s.work.Step()
		i := plan.Item{Path: path}
		i.Base, i.HasBase = former.Base(path)
		isForeign := i.Base.Adopted() && i.Base.Found.IsZero()
		if isForeign || !s.filter.Takes(path) || s.dir.files().Observe(&i) != nil || !i.OnDisk.SameAsBase {
			continue
		}
		n.Base = append(n.Base, journal.NewFile(path, "", plan.Base{Hash: i.Base.Hash, Size: i.Base.Size, Found: i.OnDisk.ModTime}))
	}
	n.Made = slices.Sorted(maps.Keys(former.Dirs()))
	return nil
}

// findFormer sets s.hasFormer.
func (s *session) findFormer(use purpose) error {
	if !s.state.HasFlag(formerFile) {
		return nil
	}
	s.j.EachBase(func(_ string, b plan.Base) { s.hasFormer = s.hasFormer || (b.Adopted() && !b.Found.IsZero()) })
	if s.hasFormer || use == forPreview {
		return nil
	}
	return s.state.RemoveFile(formerFile)
}

// keepFormer lets a trial of the settings take back a conversion of these files from or to a swap.
func (s *session) keepFormer() error {
	if !s.hasFormer {
		return nil
	}
	return s.settings.begin(s.j, s.o.swaps())
}

// explainFormer says of such a file what the source cannot know: it has to go, unless somebody has edited it since.
func (s *session) explainFormer(i *plan.Item) {
	i.Former = s.hasFormer && i.HasBase && i.Base.Adopted() && !i.Base.Found.IsZero()
	switch {
	case i.Former && i.Edited():
		i.Absence = plan.Never
	case i.Former:
		i.Absence = plan.Gone
	}
}
