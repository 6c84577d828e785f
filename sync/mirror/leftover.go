package mirror

import (
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/step"
)

// Leftover is what a mirror or template has left behind when it ended for good; see EndClaim.
type Leftover struct {
	Prefix   string   // that Files lie below in the source, unless Rendered
	Target   string   // the directory, or the one file
	Rendered bool     // by a template
	Files    []string // relative and sorted; only those that nobody has edited
	Values   []string // the paths of the values in a Rendered file, sorted; only a template that can hold a change back records them
}

// Leftover returns the files of the directory's ended mirror. There are none if it has only published them, or another mirror has taken
// its place. Unlike the other methods, this one and RemoveEnded need no savepoint.
func (d StateDir) Leftover() (left Leftover, err error) {
	err = d.eachEnded(func(j *journal.Journal, root savepoint.Root, marker rootdir.Marker) error {
		top, err := root.Open()
		if err != nil || top.Root == nil {
			return err
		}
		defer top.Close()
		now := j.Summary()
		files := slices.DeleteFunc(filesOf(j), func(path string) bool {
			i := plan.Item{Path: filepath.Join(now.Generation, path)}
			i.Base, i.HasBase = j.Base(path)
			return top.Observe(&i) != nil || !i.OnDisk.SameAsBase
		})
		if len(files) > 0 {
			slices.Sort(files)
			left = Leftover{Prefix: now.Header.Prefix, Target: filepath.Join(root.Dir, root.File), Files: files}
			left.Rendered = root.File != "" && !marker.Value && marker.OnlyFile() == "" // one file, and neither form of Single
			text, _ := j.Base(root.File)
			left.Values = slices.Sorted(maps.Keys(step.ParseValues(text.MadeOf).Shown()))
		}
		return nil
	})
	return left, err
}

// RemoveEnded removes some of Leftover.Files.
func (d StateDir) RemoveEnded(files []string) error {
	return d.eachEnded(func(j *journal.Journal, root savepoint.Root, _ rootdir.Marker) error {
		return endUnedited(j, root, files, removeLeftover)
	})
}

// eachEnded calls fn for the journals whose marker is still there, and is released.
func (d StateDir) eachEnded(fn func(*journal.Journal, savepoint.Root, rootdir.Marker) error) error {
	return d.eachJournal(func(path string, j *journal.Journal) error {
		head := j.Summary().Header
		root := savepoint.Root{Dir: head.Dir, File: statedir.FileOf(path, head.Dir)}
		marker := rootdir.MarkerAt(root.Dir, root.File)
		if marker.ID == "" { // EndClaim has changed the form of a single value
			marker = rootdir.MarkerAt(root.Dir, "")
		}
		if marker.ID != head.ID || !marker.Released || marker.Push {
			return nil
		}
		return fn(j, root, marker)
	})
}

// RemoveExpiring removes the files with a TTL of a mirror that has stopped for good, since nothing would remove them at their expiry.
// Edited files stay. The arguments are those of EndClaim, which has to come afterwards. It returns how many files are gone.
func RemoveExpiring(stateDir, source, target string) (removed int, err error) {
	journalPath := statedir.JournalPath(stateDir, filepath.Clean(target))
	j, err := journal.Peek(fsys.OS{}, journalPath)
	if err != nil {
		return 0, err
	}
	head := j.Summary().Header
	root := savepoint.Root{Dir: head.Dir, File: statedir.FileOf(journalPath, head.Dir, filepath.Base(target))}
	var expiring []string
	j.EachBase(func(path string, b plan.Base) {
		if !b.Expires.IsZero() && record.Covers(source, record.Join(head.Prefix, path)) {
			expiring = append(expiring, path)
		}
	})
	if len(expiring) == 0 || rootdir.MarkerAt(root.Dir, root.File).ID != head.ID {
		return 0, nil
	}
	j, err = journal.Open(fsys.OS{}, journalPath, slog.New(slog.DiscardHandler))
	if err != nil {
		return 0, err
	}
	before := j.FileCount()
	err = endUnedited(j, root, expiring, removeLeftover)
	return before - j.FileCount(), errors.Join(err, j.Close())
}
