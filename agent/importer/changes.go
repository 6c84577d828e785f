package importer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/agent/rollout"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/shell"
)

// Changes are what a rollout changes.
type Changes struct {
	Prefix    string
	List      []rollout.Change
	Refusal   error           // only of a preview: why the real run would fail
	sheltered map[string]bool // paths whose files are in a private directory
}

// Secret reports whether a diff must hide the content of a change, whatever its mode. A deleted value may have come from the same
// private directory as others.
func (c Changes) Secret(change rollout.Change) bool {
	return c.sheltered[change.Path] || change.Remove && len(c.sheltered) > 0
}

// ChangesFrom returns the changes of a rollout: it compares the files of a directory with the values below a prefix, as an import
// does. If from is a file, prefix is its path, and the prefix above it is returned. A file that an import would leave out is an error,
// because a partial change could do harm. Of the options, Delete, Yes, ModeFlags and DryRun count. The session needs no Writer.
func ChangesFrom(ctx context.Context, s Session, prefix, from string, o Options) (Changes, error) {
	remove := o.Delete
	info, err := os.Stat(from)
	if err != nil {
		return Changes{}, api.Errorf("file", "read new files %s: %w", from, ioerr.Reason(err))
	}
	dir, target := from, ""
	if !info.IsDir() {
		if remove || prefix == "/" {
			return Changes{}, api.Errorf("usage", "%s is a file: name the path that it is for, and leave out --delete", from)
		}
		dir, target, prefix = filepath.Dir(from), prefix, path.Dir(prefix)
	}
	files, err := convert.OpenDir(dir, false)
	if err != nil {
		return Changes{}, api.Errorf("file", "read directory %s: %w", dir, ioerr.Reason(err))
	}
	defer files.Close() //nolint:errcheck // read only
	if remove {
		files = files.InCheckout(&git.Checkouts{})
	}
	s.Writer = &collector{}
	i, err := New(s, prefix, Options{Delete: remove, Yes: o.Yes, ModeFlags: o.ModeFlags}, dir)
	if err != nil {
		return Changes{}, err
	}
	defer i.Close()
	i.collects, i.modes.AsksAll = true, true
	i.previews = o.DryRun // it collects the changes as the real run does
	have := map[string]bool{}
	var judge func(*apiv1.Gaps) error
	if remove {
		judge = func(gaps *apiv1.Gaps) error { return batch.CannotDelete(prefix, gaps) }
	}
	err = i.below(ctx, judge, func(path string) {
		have[path] = true
		i.census.stored[hashOf(path)] = false
	})
	if err != nil {
		return Changes{}, err
	}
	sheltered := map[string]bool{}
	take := func(v *convert.Value) error {
		if isHidden(v) {
			sheltered[record.Join(prefix, v.Name)] = true
		}
		return i.take(ctx, v)
	}
	if target == "" {
		i.dir = dir
		err = i.readAll(files.Read, take)
	} else {
		for at := range have {
			if strings.HasPrefix(at, target+"/") {
				return Changes{}, api.Errorf("usage", "%s has values below it, and %s is one file", target, from).
					WithHint("name the path of the file: %s", record.Join(target, filepath.Base(from)))
			}
		}
		err = files.File(filepath.Base(from), func(v *convert.Value) error {
			v.Hidden = files.Shelter(v.Name).Top // the parents of a source do not decide its mode
			v.Name = path.Base(target)
			return take(v)
		})
	}
	if err == nil {
		err = i.compareBatch(ctx)
	}
	if err == nil && !o.DryRun {
		err = batch.Unchanged(i.refusal())
	}
	if err != nil {
		return Changes{}, err
	}
	i.noteRemarks()
	i.warnOfCopies(ctx)
	i.printModes()
	if i.report == (Report{}) {
		return Changes{}, api.Errorf("usage", "%s has no files", from).
			WithHint("`syncagent rm --recursive %s` deletes all values below it, for all hosts at once", shell.Quote(prefix))
	}
	if remove {
		if err := i.deleteRest(ctx); err != nil {
			return Changes{}, err
		}
	}
	var changes []rollout.Change
	for _, op := range i.Writer.Collected() {
		if put := op.GetPut(); put != nil {
			changes = append(changes, rollout.Change{Path: put.GetPath(), Value: put.GetValue(), Mode: put.Mode, Recognised: put.GetRecognised()})
		} else {
			changes = append(changes, rollout.Change{Path: op.GetDelete().GetPath(), Remove: true})
		}
	}
	slices.SortFunc(changes, func(a, b rollout.Change) int { return strings.Compare(a.Path, b.Path) })
	return Changes{prefix, changes, batch.WouldRefuse(cmp.Or(i.refusal(), i.held)), sheltered}, collision(have, changes)
}

// collision returns an error if a change makes a path both a file and a directory: hosts would not have the file. After are the paths
// that the store shows.
func collision(after map[string]bool, changes []rollout.Change) error {
	changed := map[string]bool{}
	for _, c := range changes {
		after[c.Path], changed[c.Path] = !c.Remove, true
	}
	for _, at := range slices.Sorted(maps.Keys(after)) {
		for dir := path.Dir(at); after[at] && dir != "/"; dir = path.Dir(dir) {
			if after[dir] && (changed[at] || changed[dir]) {
				return api.Errorf("usage", "%s would be a file, and the directory of %s", dir, at).WithHint("delete one of them first, or roll out with --delete")
			}
		}
	}
	return nil
}

// collector is the Writer of a rollout, which sends nothing.
type collector struct{ ops []*apiv1.Op }

func (c *collector) Change(_ context.Context, _, _ string, _ int, op *apiv1.Op) error {
	c.ops = append(c.ops, op)
	return nil
}

func (c *collector) Collected() []*apiv1.Op     { return c.ops }
func (*collector) Announce(string, string)      {}
func (*collector) Flush(context.Context) error  { return nil }
func (*collector) Finish(context.Context) error { return nil }
func (*collector) Sent() int                    { return 0 }

func (*collector) PutLarge(context.Context, *apiv1.PutRequest, io.Reader, bool) (*apiv1.WriteResponse, error) {
	return nil, errors.ErrUnsupported
}
