package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// This file runs in the second process only, which ends when anything fails.

// maxSearched bounds the entries among which passThrough looks for sockets and pipes.
const maxSearched = 10_000

// overlay mounts an overlay over the mirror's directory, and returns the result of prepare. The error says that this host has no
// overlay for it.
func (v *Spec) overlay(live, next *os.Root) (cleared layout.Set, err error) {
	must(attach("memory", "tmpfs", v.Memory, "tmpfs", 0, "mode=0700"))
	memory := mustValue(os.OpenRoot(v.Memory))
	must(memory.Mkdir("upper", 0o700))
	must(memory.Mkdir("work", 0o700))
	layer := mustValue(memory.OpenRoot("upper"))
	must(ImitateDir(live, ".", layer, "."))
	if os.Geteuid() != 0 {
		cleared = v.prepare(live, next, layer)
	}
	for name := range v.stagingDirs(live) {
		_ = whiteOut(layer, name) // else the check finds an empty directory there
	}
	// Everything is named by a descriptor: the owner of the directory could redirect a path, and a comma would end an option.
	lower, upper, work := mustValue(live.Open(".")), mustValue(memory.Open("upper")), mustValue(memory.Open("work"))
	options := "lowerdir=" + fdPath(lower) + ",upperdir=" + fdPath(upper) + ",workdir=" + fdPath(work)
	if os.Geteuid() != 0 {
		options += ",userxattr"
	}
	err = attach("overlay", "overlay", fdPath(lower), "overlay", 0, options)
	must(errors.Join(lower.Close(), upper.Close(), work.Close()))
	if err == nil && os.SameFile(mustValue(live.Stat(".")), mustValue(v.openDir().Stat("."))) {
		err = errors.New("an overlay has no effect on the root directory")
	}
	return cleared, err
}

// prepare makes those changes in the upper layer that an overlay without root cannot make. It returns the paths whose old entries it
// has hidden.
//
// To remove a directory, or to make one in the place of a file, the kernel marks a directory as opaque. Without root that mark is an
// attribute user.*, which tmpfs lacks before Linux 6.6.
func (v *Spec) prepare(lower, next, upper *os.Root) (cleared layout.Set) {
	cleared = layout.Set{}
	for _, file := range v.changed() {
		at := path.Join(v.Live, file)
		if cleared.Covers(file) || !copyUp(lower, upper, layout.Parent(at)) {
			continue
		}
		old, err := lower.Lstat(at)
		if err != nil {
			continue
		}
		staged, err := next.Lstat(file)
		switch {
		case old.IsDir():
			cleared[file] = whiteOut(upper, at) == nil // or else the overlay tries
		case err == nil && staged.IsDir():
			must(upper.Mkdir(at, 0o700))
			must(ImitateDir(next, file, upper, at))
			cleared[file] = true
		}
	}
	return cleared
}

// whiteOut hides a path of the lower layer. Before Linux 5.8 that needs CAP_MKNOD.
func whiteOut(upper *os.Root, at string) error {
	parent := mustValue(upper.Open(layout.Parent(at)))
	return errors.Join(unix.Mknodat(int(parent.Fd()), layout.Name(at), unix.S_IFCHR, 0), parent.Close())
}

// stagingDirs returns the names under which the mirrors of a directory stage their files. One write may change the files of several,
// which then check at the same time.
func (v *Spec) stagingDirs(dir *os.Root) layout.Set {
	names := layout.Set{}
	for _, e := range mustValue(readDir(dir, ".")) {
		switch {
		case e.Name() == v.Next:
			names[v.Next] = true
		case layout.IsMarker(e.Name()):
			names[layout.NextDirOf(e.Name())] = true
		}
	}
	return names
}

// copyUp makes a directory and its parents in the upper layer, and reports whether the lower one has it. The kernel refuses to do so for
// a group that the user namespace lacks, such as that of a setgid directory.
func copyUp(lower, upper *os.Root, dir string) bool {
	if _, err := upper.Lstat(dir); err == nil {
		return true
	}
	if !copyUp(lower, upper, layout.Parent(dir)) {
		return false
	}
	info, err := lower.Lstat(dir)
	if err != nil || !info.IsDir() {
		return false
	}
	must(upper.Mkdir(dir, 0o700))
	must(ImitateDir(lower, dir, upper, dir))
	return true
}

// mountsBelow returns what is mounted below a directory, without what is mounted below that.
func mountsBelow(dir *os.Root) layout.Set {
	found := layout.Set{}
	for _, at := range mustValue(fsys.OS{}.MountsBelow(dir.Name())) {
		if !found.HasAncestorOf(at) {
			found[at] = true
		}
	}
	return found
}

// passThrough mounts over the overlay what does not work through it: other mounts, and the sockets and pipes by which a check may ask
// a daemon. It looks for those in the upper directories first.
func passThrough(live, overlay *os.Root, mounts layout.Set) {
	for at := range mounts {
		must(bind(live, at, overlay, at))
	}
	for dirs, searched := []string{"."}, 0; len(dirs) > 0 && searched < maxSearched; dirs = dirs[1:] {
		entries, _ := readDir(live, dirs[0]) // the check cannot list it either
		searched += len(entries)
		for _, e := range entries {
			at := layout.Join(dirs[0], e.Name())
			switch {
			case mounts[at]:
			case e.IsDir():
				dirs = append(dirs, at)
			case e.Type()&(fs.ModeSocket|fs.ModeNamedPipe) != 0:
				_ = bind(live, at, overlay, at) // it may be gone by now
			}
		}
	}
}

// readDir lists the names and types in a directory. It avoids the list of os.Root, which costs a system call for each file.
func readDir(root *os.Root, dir string) ([]fs.DirEntry, error) {
	f, err := root.Open(dir)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // opened for reading
	return os.ReadDir(fdPath(f))
}
