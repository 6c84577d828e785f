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

// kubeletCopies is what an import knows about the kubelet's directories in its input.
type kubeletCopies struct {
	asked   *filter.Filter  // the include patterns that name such a directory; nil: there are none
	taken   map[string]bool // the directories that no pattern asks for; true: the store has it, so it is still imported
	leftOut unwritten       // the contents of the copies in an archive
	others  bool            // the input has a file outside of these directories
	early   []convert.Value // what an archive has left out before the first such file; the contents are in leftOut
	reached map[string]bool // the volumes; true: one of their directories is imported
	alone   map[string]bool // the volumes that were left out whole, if the input has ended without others: their files are not copies
}

func newKubeletCopies(include []string, roots ...string) (k kubeletCopies, err error) {
	k.taken = map[string]bool{}
	k.reached = map[string]bool{}
	k.alone = map[string]bool{}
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

// isAlone reports whether a name is in a directory of the kubelet that has the only files of its volume.
func (k *kubeletCopies) isAlone(name string) bool {
	dir := kubeletDir(name + "/") // it may be the link ..data itself
	return dir != "" && k.alone[path.Dir(dir)]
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
	k, volume := &i.kubelet, path.Dir(dir)
	takes := k.asked != nil && k.asked.Takes(v.Name)
	if !takes {
		takes = k.alone[volume] || i.has(ctx, dir)
		k.taken[dir] = takes
	}
	k.reached[volume] = k.reached[volume] || takes
	return !takes
}

// keepCopy remembers the content of a file that is not selected, if it is a copy in an archive. tar -h stores the content under the
// first of the three names that it meets, and the others as hard links.
func (i *Importer) keepCopy(v *convert.Value) error {
	if i.stream && !i.kubelet.others {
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

// readAll passes the values of an input to take. If it has only the kubelet's directories, as the output of tar -ch VOLUME/..data does,
// a volume that was left out whole had no copies. Its values are passed again.
func (i *Importer) readAll(read func(func(*convert.Value) error) error, take func(*convert.Value) error) error {
	k := &i.kubelet
	err := read(func(v *convert.Value) error {
		k.others = k.others || kubeletDir(strings.TrimPrefix(v.Name, "/")+"/") == ""
		return take(v)
	})
	if err != nil || k.others || !k.noteAlone() {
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

// noteAlone notes the volumes that were left out whole, and reports whether there are any.
func (k *kubeletCopies) noteAlone() (found bool) {
	for volume, reached := range k.reached {
		if !reached {
			k.alone[volume] = true
			found = true
		}
	}
	return found
}

// warnOfCopies warns if earlier imports have stored the kubelet's copies, and prints the commands that remove them.
func (i *Importer) warnOfCopies(ctx context.Context) {
	if len(i.kubelet.taken) == 0 || !i.kubelet.others { // nobody must be told to remove the only files
		return
	}
	volumes := map[string]bool{}
	for dir := range i.kubelet.taken {
		volumes[path.Dir(dir)] = true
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
