package importer

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/convert"
	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// A Secret or ConfigMap volume of Kubernetes shows each file three times: tls.key links to ..data/tls.key, and ..data links to a dated
// directory. The copies would not get the stored mode of tls.key, and each renewal would leave another, so an import leaves them out.
// Their names are not among those of filter.LeftOut, because a mirror that publishes follows no links, and has only these files.
//
// VOLUME/..data/NAME, and all below it, is a copy if the input has VOLUME/NAME, which is called its original. A job may have
// removed that, as with tar --exclude. So in a volume with such copies, a name that is both in ..data and in a dated directory is a copy
// too, called an orphan. Other files there are imported. So are copies that the store has already, since an application may read them,
// and further ones in their directory, except for orphans.

// Patterns for the directories of the kubelet.
const (
	kubeletData  = "..data"
	kubeletNext  = "..data_tmp"
	kubeletDated = "..[0-9][0-9][0-9][0-9]_[0-9][0-9]_[0-9][0-9]*"
)

func isKubeletDated(dir string) bool {
	dated, _ := path.Match(kubeletDated, path.Base(dir)) // the pattern is valid
	return dated
}

func isKubeletName(name string) bool {
	return name == kubeletData || name == kubeletNext || isKubeletDated(name)
}

// kubeletEntry is a name directly in one of the kubelet's directories. Without a name, it is that directory or the link to it.
type kubeletEntry struct{ dir, name string }

// kubeletEntryOf returns the entry that a relative name is at or below. Its dir is empty if there is none.
func kubeletEntryOf(name string) kubeletEntry {
	for dir, rest := range splits(name + "/") {
		if isKubeletName(path.Base(dir)) {
			first, _, _ := strings.Cut(rest, "/")
			return kubeletEntry{dir, first}
		}
	}
	return kubeletEntry{}
}

func (e kubeletEntry) path() string   { return path.Join(e.dir, e.name) }
func (e kubeletEntry) volume() string { return path.Dir(e.dir) }

// kubeletCopies tracks the kubelet's directories in the input of an import.
type kubeletCopies struct {
	asked   *filter.Filter            // the include patterns that name such a directory; nil: there are none
	dirs    map[string]*kubeletDir    // by name; those with a selected file that no pattern asks for
	names   streamNames               // of a stream
	leftOut unwritten                 // the contents that an archive has in such directories, unless they were imported at once
	later   []postponed               // in the order of the input
	ended   bool                      // the input has been read, so nothing is postponed any more
	volumes map[string]bool           // those with a copy in dirs; known when the input has ended
	layouts map[string]*kubeletLayout // by volume; see Importer.layoutOf
}

// kubeletDir is one of the kubelet's directories.
type kubeletDir struct {
	selected map[string]bool // the names that the input has in it
	stored   map[string]bool // the names that the store had in it
	updated  *bool           // caches the result of updatesCopies
}

// postponed is a value that can be judged only at the end of the input.
type postponed struct {
	convert.Value
	kept    bool          // content stands for Content or Link
	content *bytes.Buffer // nil: there was no room for it
}

func newKubeletCopies(include []string, roots ...string) (k kubeletCopies, err error) {
	k.dirs = map[string]*kubeletDir{}
	k.volumes = map[string]bool{}
	k.layouts = map[string]*kubeletLayout{}
	naming := slices.DeleteFunc(slices.Clone(include), func(pattern string) bool { return !strings.Contains("/"+pattern, "/..") })
	if len(naming) > 0 {
		k.asked, err = filter.New(naming, nil, roots...)
	}
	return k, err
}

// inputHas reports whether the input has a name in a volume or in one of its kubelet's directories, selected or not. A stream must have
// ended.
func (i *Importer) inputHas(name string) bool {
	if i.stream {
		return i.kubelet.names.has(name)
	}
	_, err := os.Lstat(filepath.Join(i.dir, name))
	return err == nil
}

func (i *Importer) isCopy(e kubeletEntry) bool { return i.hasOriginal(e) || i.isOrphan(e) }

func (i *Importer) hasOriginal(e kubeletEntry) bool {
	return !isKubeletName(e.name) && i.inputHas(path.Join(e.volume(), e.name))
}

// isOrphan reports whether an entry is a copy whose original the input lacks.
func (i *Importer) isOrphan(e kubeletEntry) bool {
	if i.hasOriginal(e) {
		return false
	}
	l := i.layoutOf(e.volume())
	return l.hasCopies && l.inDated[e.name] && (l.inData[e.name] || l.dataIsLink)
}

// omits reports whether an entry is a copy that the import leaves out.
func (i *Importer) omits(e kubeletEntry) bool {
	if i.kubelet.dirs[e.dir].stored[e.name] {
		return false
	}
	return i.isOrphan(e) || (i.hasOriginal(e) && !i.updatesCopies(e.dir))
}

// updatesCopies reports whether a directory is stored already. Files without an original do not count while the input has them, or
// repeating an import would add the copies beside them.
func (i *Importer) updatesCopies(dir string) bool {
	d := i.kubelet.dirs[dir]
	if d.updated == nil {
		d.updated = new(slices.ContainsFunc(slices.Collect(maps.Keys(d.stored)), func(name string) bool {
			e := kubeletEntry{dir, name}
			return i.hasOriginal(e) || !i.inputHas(e.path())
		}))
	}
	return *d.updated
}

// waitsForEnd reports whether an entry cannot be judged yet. A stream may have the original later.
func (i *Importer) waitsForEnd(e kubeletEntry) bool {
	return !i.kubelet.ended && (i.stream || e.name == "")
}

// leavesOutCopy reports whether a file is left out as a copy of the kubelet, at least until the input has ended.
func (i *Importer) leavesOutCopy(ctx context.Context, v *convert.Value) bool {
	k := &i.kubelet
	e := kubeletEntryOf(v.Name)
	ordinary := e.dir == "" || (e.name == "" && v.LeftOut == nil)
	if ordinary || v.File == 0 || (k.asked != nil && k.asked.Takes(v.Name)) {
		return false
	}
	d := k.dirs[e.dir]
	if d == nil {
		d = &kubeletDir{selected: map[string]bool{}, stored: i.storedIn(ctx, e.dir)}
		k.dirs[e.dir] = d
	}
	if e.name == "" { // the link ..data, which nobody misses if it leads to copies
		return len(d.stored) == 0 && (i.waitsForEnd(e) || k.volumes[e.volume()])
	}
	d.selected[e.name] = true
	if d.stored[e.name] {
		return false
	}
	return i.waitsForEnd(e) || i.omits(e)
}

// storedIn returns the names that the store has directly in a directory. If it cannot tell, --delete keeps what is there.
func (i *Importer) storedIn(ctx context.Context, dir string) map[string]bool {
	if !i.has(ctx, dir) {
		return nil
	}
	names := map[string]bool{}
	prefix := record.Join(i.prefix, dir)
	_, err := i.Agent.Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Names: true}, func(e *apiv1.Entry) error {
		first, _, _ := strings.Cut(record.Relative(prefix, e.GetPath()), "/")
		names[first] = true
		return nil
	})
	if err != nil {
		i.skipped = append(i.skipped, prefix)
		i.uncounted = err
	}
	return names
}

// passOver deals with a value that is not selected. The remark is that of selects.
func (i *Importer) passOver(v *convert.Value, remark convert.Remark) error {
	k := &i.kubelet
	e := kubeletEntryOf(v.Name)
	var p postponed
	if i.stream && !k.ended && e.name != "" { // tar -h has the content under the first of the three names, and the others are hard links
		at := record.Join(i.prefix, v.Name)
		if err := k.leftOut.keep(at, v.Content, record.Join(i.prefix, v.Link)); err != nil {
			return err
		}
		p.content, p.kept = k.leftOut.contents[at]
	}
	switch {
	case remark == kubeletRemark && i.waitsForEnd(e):
		p.Value = *v
		p.Content = nil
		k.later = append(k.later, p)
	case remark.IsSet():
		i.addRemark(remark, v.Name)
	}
	return nil
}

// readAll passes the values of an input to take, and at its end those that were postponed.
func (i *Importer) readAll(read func(func(*convert.Value) error) error, take func(*convert.Value) error) error {
	k := &i.kubelet
	err := read(func(v *convert.Value) error {
		if i.stream {
			k.names.add(v.Name)
		}
		return take(v)
	})
	if err == nil {
		err = i.endInput()
	}
	if err != nil {
		return err
	}
	for _, p := range k.later {
		switch {
		case p.kept && p.content != nil:
			p.Content = bytes.NewReader(p.content.Bytes())
			p.Link = ""
		case p.kept:
			p.LeftOut = errNotKept
		}
		if err := take(&p.Value); err != nil {
			return err
		}
	}
	k.later = nil
	return nil
}

var errNotKept = fmt.Errorf("an import keeps only %d MiB of the kubelet's directories until it knows that they are not copies; "+
	"add --include '**' --include '..*'", maxUnwritten>>20)

// endInput finds out what the postponed values have waited for.
func (i *Importer) endInput() error {
	k := &i.kubelet
	k.ended = true
	within := map[string]bool{}
	for dir := range k.dirs {
		within[dir] = true
		within[path.Dir(dir)] = true
	}
	if err := i.indexStream(within); err != nil {
		return err
	}
	for e := range k.selected() {
		if i.isCopy(e) {
			k.volumes[e.volume()] = true
		}
	}
	return nil
}

// selected yields the entries of dirs that the input has, sorted.
func (k *kubeletCopies) selected() iter.Seq[kubeletEntry] {
	return func(yield func(kubeletEntry) bool) {
		for _, dir := range slices.Sorted(maps.Keys(k.dirs)) {
			for _, name := range slices.Sorted(maps.Keys(k.dirs[dir].selected)) {
				if !yield(kubeletEntry{dir, name}) {
					return
				}
			}
		}
	}
}

// CopyPatterns returns exclude patterns with which a mirror of the imported directory leaves out the kubelet's copies, too.
func (i *Importer) CopyPatterns() (exclude []string) {
	k := &i.kubelet
	if k.asked != nil { // exclude would win over include
		return nil
	}
	taken := map[string]bool{} // directories
	var copies []kubeletEntry
	for e := range k.selected() {
		if i.omits(e) {
			copies = append(copies, e)
		} else if path.Base(e.dir) == kubeletData {
			taken[e.dir] = true
		}
	}
	for _, e := range copies {
		if taken[e.dir] {
			exclude = append(exclude, filter.Exactly(e.path(), i.prefix, i.source))
		} else {
			exclude = append(exclude, filter.Exactly(e.dir, i.prefix, i.source)+"/**")
		}
	}
	if len(taken) == 0 { // one pattern covers them all, and volumes that appear later
		exclude = []string{"**/" + kubeletData + "/**"}
	}
	return append(slices.Compact(exclude), "**/"+kubeletNext+"/**", "**/"+kubeletDated+"/**")
}
