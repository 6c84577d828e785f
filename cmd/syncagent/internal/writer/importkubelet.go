package writer

import (
	"cmp"
	"context"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/crdtstore/record"
	"syncagent/internal/filter"
	"syncagent/internal/shell"
)

// A Secret or ConfigMap volume of Kubernetes shows each file three times: tls.key links to ..data/tls.key, and ..data links to a dated
// directory. The copies would not get the stored mode of tls.key, and each renewal would leave another, so an import leaves them out.
// Their names are not among those of filter.LeftOut, because a mirror that publishes follows no links, and has only these files.

// Patterns for the directories of the kubelet.
const (
	kubeletData  = "..data"
	kubeletNext  = "..data_tmp"
	kubeletDated = "..[0-9][0-9][0-9][0-9]_[0-9][0-9]_[0-9][0-9]*"
)

const kubeletRemark = "of the kubelet's copies in a Kubernetes volume, which --include would take"

// kubeletCopies tracks the kubelet's directories in the input of an import. The parent of such a directory is called its volume.
type kubeletCopies struct {
	asked   *filter.Filter    // the include patterns that name such a directory; nil: there are none
	taken   map[string]bool   // the directories that no pattern asks for; true: it is stored already or alone, so it is imported
	alone   map[string]bool   // the directories that hold the only files of their volume
	reached map[string]bool   // the volumes that have a file imported from one of the kubelet's directories
	others  map[[16]byte]bool // by hashOf: the directories of the input with a file outside of the kubelet's, at any depth
	early   []convert.Value   // what an archive has left out of a volume before its first such file
	leftOut unwritten         // the contents of the copies in an archive
}

func newKubeletCopies(include []string, roots ...string) (k kubeletCopies, err error) {
	k.taken = map[string]bool{}
	k.alone = map[string]bool{}
	k.reached = map[string]bool{}
	k.others = map[[16]byte]bool{}
	naming := slices.DeleteFunc(slices.Clone(include), func(pattern string) bool { return !strings.Contains("/"+pattern, "/..") })
	if len(naming) > 0 {
		k.asked, err = filter.New(naming, nil, roots...)
	}
	return k, err
}

func isKubeletDated(dir string) bool {
	dated, _ := path.Match(kubeletDated, path.Base(dir)) // the pattern is valid
	return dated
}

// kubeletDir returns the first directory of the kubelet above a relative name, or "".
func kubeletDir(name string) string {
	for dir := range splits(name) {
		if base := path.Base(dir); base == kubeletData || base == kubeletNext || isKubeletDated(dir) {
			return dir
		}
	}
	return ""
}

// noteName marks all directories above a file in others, whether or not the file is selected. It ignores a name that is too long to
// be stored, because the work grows with the square of the length.
func (k *kubeletCopies) noteName(name string) {
	if len(name) > record.MaxPath || kubeletDir(name+"/") != "" {
		return
	}
	for dir := path.Dir(name); !k.others[hashOf(dir)]; dir = path.Dir(dir) { // the top is its own parent
		k.others[hashOf(dir)] = true
	}
}

// hasOriginals reports whether the input has shown another file in the volume of one of the kubelet's directories.
func (k *kubeletCopies) hasOriginals(dir string) bool { return k.others[hashOf(path.Dir(dir))] }

// isAlone reports whether a name is in a directory that holds the only files of its volume, or is the link ..data of that volume.
func (k *kubeletCopies) isAlone(name string) bool { return k.alone[kubeletDir(name+"/")] }

// findAlone marks the directories of volumes that were left out whole, and reports whether there are any.
func (k *kubeletCopies) findAlone() (found bool) {
	for dir, taken := range k.taken {
		if !taken && !k.reached[path.Dir(dir)] && !k.hasOriginals(dir) {
			k.alone[dir] = true
			found = true
		}
	}
	return found
}

// leavesOutCopy reports whether a file is left out as a copy of the kubelet. Somebody may read a directory that is stored already.
func (i *Importer) leavesOutCopy(ctx context.Context, v *convert.Value) bool {
	dir := kubeletDir(v.Name)
	if v.LeftOut != nil { // it may be the link ..data itself
		dir = kubeletDir(v.Name + "/")
	}
	if dir == "" || v.File == 0 {
		return false
	}
	k := &i.kubelet
	takes := k.asked != nil && k.asked.Takes(v.Name)
	if !takes {
		takes = k.alone[dir] || i.has(ctx, dir)
		k.taken[dir] = takes
	}
	if takes && v.LeftOut == nil {
		k.reached[path.Dir(dir)] = true
	}
	return !takes
}

// keepCopy remembers the content of a file that is not selected, if it is a copy in an archive. tar -h stores the content under the
// first of the three names that it meets, and the others as hard links.
func (i *Importer) keepCopy(v *convert.Value) error {
	dir := kubeletDir(v.Name + "/")
	if i.stream && dir != "" && !i.kubelet.hasOriginals(dir) {
		again := *v
		if v.Content != nil {
			again.Content, again.Link = nil, v.Name
		}
		i.kubelet.early = append(i.kubelet.early, again)
	}
	if !i.stream || v.Content == nil || kubeletDir(v.Name) == "" {
		return nil
	}
	_, err := io.Copy(io.Discard, i.kubelet.leftOut.keeping(record.Join(i.prefix, v.Name), v.Content))
	return err
}

// readAll passes the values of an input to take. If a volume was left out whole and has no other files, as in the output of
// tar -ch VOLUME/..data, its values were not copies, and it passes them again.
func (i *Importer) readAll(read func(func(*convert.Value) error) error, take func(*convert.Value) error) error {
	k := &i.kubelet
	err := read(func(v *convert.Value) error {
		k.noteName(v.Name)
		return take(v)
	})
	if err != nil || !k.findAlone() {
		return err
	}
	i.remarks[kubeletRemark] = slices.DeleteFunc(i.remarks[kubeletRemark], k.isAlone)
	if len(i.remarks[kubeletRemark]) == 0 {
		delete(i.remarks, kubeletRemark)
	}
	again := func(v *convert.Value) error {
		if !k.isAlone(v.Name) {
			return nil
		}
		return take(v)
	}
	if !i.stream {
		return read(again)
	}
	for _, v := range k.early {
		if err := again(&v); err != nil {
			return err
		}
	}
	return nil
}

// warnOfCopies warns if earlier imports have stored the kubelet's copies, and prints the commands that remove them.
func (i *Importer) warnOfCopies(ctx context.Context) {
	volumes := map[string]bool{}
	for dir := range i.kubelet.taken {
		if i.kubelet.hasOriginals(dir) { // nobody must be told to remove the only files
			volumes[path.Dir(dir)] = true
		}
	}
	if len(volumes) == 0 {
		return
	}
	stored := map[string]bool{}
	_, err := i.env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: i.prefix, Names: true}, func(e *apiv1.Entry) error {
		if dir := kubeletDir(record.Relative(i.prefix, e.GetPath())); dir != "" && volumes[path.Dir(dir)] {
			stored[record.Join(i.prefix, dir)] = true
		}
		return nil
	})
	i.bar.Clear()
	if err := cmp.Or(err, i.uncounted); err != nil {
		i.env.Warn("cannot tell whether %s has the kubelet's copies from an earlier import: %v", i.prefix, api.ErrorOf(err))
		i.env.Hint("if an application reads a stored ..data, add --include '**' --include ..data, or it may not be updated")
		return
	}
	if len(stored) == 0 {
		return
	}
	i.env.Warn("an earlier import stored the kubelet's copies of a volume below %s; they may be public even if the originals are private", i.prefix)
	i.env.Hint("remove the copies; if they held a key or password, replace it with a new one afterwards:")
	quotedAgent := agentFlags(i.env)
	for _, dir := range slices.Sorted(maps.Keys(stored)) {
		i.env.Hint("`syncagent rm -r %s%s`", shell.Quote(dir), quotedAgent)
	}
}

// CopyPatterns returns exclude patterns with which a mirror of the imported directory leaves out the kubelet's copies, too.
func (i *Importer) CopyPatterns() (exclude []string) {
	if i.kubelet.asked != nil { // exclude would win over include
		return nil
	}
	wantsData := false
	for dir, taken := range i.kubelet.taken {
		if !taken {
			exclude = append(exclude, filter.Exactly(dir, i.prefix, i.source)+"/**")
		}
		wantsData = wantsData || (taken && path.Base(dir) == kubeletData)
	}
	if !wantsData { // one pattern covers them all, and volumes that appear later
		exclude = []string{"**/" + kubeletData + "/**"}
	}
	return append(exclude, "**/"+kubeletNext+"/**", "**/"+kubeletDated+"/**")
}
