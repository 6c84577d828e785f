package importer

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// warnOfCopies warns of the files of the kubelet's directories that this import or an earlier one has taken.
func (i *Importer) warnOfCopies(ctx context.Context) {
	var taken batch.Named
	var orphans []string // that are updated
	for e := range i.kubelet.selected() {
		switch {
		case !i.isCopy(e):
			taken.Add(e.path())
		case i.isOrphan(e) && !i.omits(e):
			orphans = append(orphans, e.path())
		}
	}
	defer i.warnOfOrphans(orphans) // its command follows those that remove the copies
	if taken.Count > 0 {
		i.User.Warn("files in the kubelet's directories keep their full names, because the input has no originals beside those directories: %s", taken)
	}
	if len(i.kubelet.volumes) == 0 {
		return
	}
	stored, err := i.storedCopies(ctx)
	if err := cmp.Or(err, i.uncounted); err != nil {
		i.User.Warn("cannot tell whether %s has the kubelet's copies from an earlier import: %v", i.prefix, api.ErrorOf(err))
		i.User.Hint("if an application reads a stored ..data, add --include '**' --include ..data, or it may not be updated")
		return
	}
	if len(stored) == 0 {
		return
	}
	i.User.Warn("an earlier import stored the kubelet's copies of a volume below %s; they may be public even if the originals are private", i.prefix)
	i.User.Hint("remove the copies; if they held a key or password, replace it with a new one afterwards:")
	quotedAgent := i.Flags.Agent
	for _, name := range stored {
		i.User.Hint("`syncagent rm -r %s%s`", shell.Quote(record.Join(i.prefix, name)), quotedAgent)
	}
}

// warnOfOrphans warns of stored copies that get the content of files which the input leaves out.
func (i *Importer) warnOfOrphans(orphans []string) {
	if len(orphans) == 0 {
		return
	}
	var named batch.Named
	for _, name := range orphans {
		named.Add(name)
	}
	i.User.Warn("the import keeps updating stored copies of files that the input leaves out: %s", named)
	i.User.Hint("if they hold a secret, remove them and then erase their history:")
	for _, name := range orphans {
		i.User.Hint("`syncagent erase -r %s%s`", shell.Quote(record.Join(i.prefix, name)), i.Flags.Agent)
	}
}

// storedCopies returns the copies that the store has in the input's volumes, sorted. A directory that has nothing else stands for its
// files. Nobody must be told to remove a file that is no copy.
func (i *Importer) storedCopies(ctx context.Context) ([]string, error) {
	copies := map[kubeletEntry]bool{}
	mixed := map[string]bool{} // directories with other files
	_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, Names: true}, func(stored *apiv1.Entry) error {
		e := kubeletEntryOf(record.Relative(i.prefix, stored.GetPath()))
		switch {
		case e.name == "" || !i.kubelet.volumes[e.volume()]:
		case i.isCopy(e):
			copies[e] = true
		default:
			mixed[e.dir] = true
		}
		return nil
	})
	names := map[string]bool{}
	for e := range copies {
		if mixed[e.dir] {
			names[e.path()] = true
		} else {
			names[e.dir] = true
		}
	}
	return slices.Sorted(maps.Keys(names)), err
}
