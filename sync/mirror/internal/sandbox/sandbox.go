// Package sandbox shows a check the new files of a mirror under their real names. Programs read their configuration by these
// names: `nginx -t` looks at /etc/nginx, and at what the files there include.
//
// So a check runs in a mount namespace of its own. A second process of this program, started by Launcher, makes the mounts and then
// becomes the check; see package launcher. It lays an overlay over the mirror's directory, whose changes stay in memory. There it adds
// and removes names, and mounts each staged file at its path. The staging directory and old generations are hidden, so that a program
// that reads all subdirectories finds each file once. Other processes see none of this, and no live file changes, whatever the check writes.
//
// Without overlays the directory is read-only instead, and names cannot come or go.
package sandbox

import (
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/launcher"
	"syncagent/sync/mirror/internal/layout"
)

// Spec describes a change of a mirror's directory. Without Put and Gone, the view only keeps the check's writes from the live files.
type Spec struct {
	Dir  string
	Next string // the directory in Dir with the staged files
	Live string // the generation in Dir that has the files; empty: Dir itself has them
	// Put has the files that are new or replaced, each with its temporary path below Next.
	Put  map[string]string
	Gone []string
	// Memory is an empty directory, on which the view mounts the changes of its overlay.
	Memory string
}

// links returns the names in Dir that lead to changed files in Live.
func (v *Spec) links() (names []string) {
	if v.Live == "" {
		return nil
	}
	for _, file := range slices.AppendSeq(slices.Clone(v.Gone), maps.Keys(v.Put)) {
		names = append(names, layout.First(file))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Covered returns the paths in Dir through which a check reaches the changed files. If another process replaces one, the check may find
// that process's file: the kernel drops a mount together with the entry that it covers, see mount_namespaces(7).
func (v *Spec) Covered() []string {
	covered := v.links()
	if v.Live != "" {
		covered = append(covered, v.Live)
	}
	for _, file := range slices.Sorted(maps.Keys(v.Put)) {
		covered = append(covered, path.Join(v.Live, file))
	}
	return covered
}

// ExitFailed is the exit code of the second process if it cannot make the mounts.
const ExitFailed = launcher.ExitFailed

// Launcher returns the words to put before a command to run it in a sandbox. It needs a mount namespace of its own, and the result of
// Spec.Encode as its input.
func Launcher() []string { return []string{"/proc/self/exe", launcher.Arg} }

// Failure returns why the sandbox of a finished command could not be made; nil means that the command itself ran.
func Failure(exit int, output []byte) error {
	why, failed := strings.CutPrefix(string(output), launcher.Arg)
	if !failed || exit != ExitFailed {
		return nil
	}
	return errors.New(why)
}

// Encode returns the input of the second process: the view, and behind it the input of the check. It reads the directory.
func (v *Spec) Encode(stdin []byte) ([]byte, error) {
	dir, err := safepath.OpenRoot(v.Dir)
	if err != nil {
		return nil, err
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	view := launcher.View{Next: v.Next, Live: v.Live, Memory: v.Memory, Put: v.Put, Gone: v.Gone, LiveLink: layout.LiveLink, Links: v.links()}
	view.Dir, err = launcher.RealPath(dir)
	if err != nil {
		return nil, err
	}
	view.Staging, view.Retired, err = v.hidden(dir)
	if err != nil {
		return nil, err
	}
	view.Mounts, err = mountsBelow(view.Dir)
	if err != nil {
		return nil, err
	}
	return append(view.Encode(), stdin...), nil
}

// hidden returns the names under which the mirrors of a directory stage their files, and the old generations. One write may change the
// files of several mirrors, which then check at the same time.
func (v *Spec) hidden(dir *os.Root) (staging, retired []string, err error) {
	f, err := dir.Open(".")
	if err != nil {
		return nil, nil, err
	}
	defer f.Close() //nolint:errcheck // opened for reading
	names, err := f.Readdirnames(-1)
	for _, name := range names {
		switch {
		case name == v.Next:
			staging = append(staging, name)
		case layout.IsMarker(name):
			staging = append(staging, layout.NextDirOf(name))
		case layout.IsGeneration(name) && name != v.Live:
			retired = append(retired, name)
		}
	}
	return staging, retired, err
}

// mountsBelow returns what is mounted below a directory, without what is mounted below that.
func mountsBelow(dir string) ([]string, error) {
	mounts, err := fsys.OS{}.MountsBelow(dir)
	return slices.DeleteFunc(mounts, layout.NewSet(mounts...).HasAncestorOf), err
}
