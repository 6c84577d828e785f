package launcher

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
)

// maxSearched bounds the entries among which passThrough looks for sockets and pipes.
const maxSearched = 10_000

// pathSet has relative paths.
type pathSet map[string]bool

// covers reports whether the set has a path, or a directory above it.
func (s pathSet) covers(file string) bool {
	return file != "." && (s[file] || s.covers(path.Dir(file)))
}

// overlay mounts an overlay over the mirror's directory, and returns the result of prepare. The error says that this host has no
// overlay for it.
func (v *View) overlay(live, next *os.Root) (cleared pathSet, err error) {
	must(attach("memory", "tmpfs", v.Memory, "tmpfs", 0, "mode=0700"))
	memory := mustValue(os.OpenRoot(v.Memory))
	must(memory.Mkdir("upper", 0o700))
	must(memory.Mkdir("work", 0o700))
	layer := mustValue(memory.OpenRoot("upper"))
	must(imitateDir(live, ".", layer, "."))
	if os.Geteuid() != 0 {
		cleared = v.prepare(live, next, layer)
	}
	for _, name := range v.Staging {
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
func (v *View) prepare(lower, next, upper *os.Root) (cleared pathSet) {
	cleared = pathSet{}
	for _, file := range v.changed() {
		at := path.Join(v.Live, file)
		if cleared.covers(file) || !copyUp(lower, upper, path.Dir(at)) {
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
			must(imitateDir(next, file, upper, at))
			cleared[file] = true
		}
	}
	return cleared
}

// whiteOut hides a path of the lower layer. Before Linux 5.8 that needs CAP_MKNOD.
func whiteOut(upper *os.Root, at string) error {
	parent := mustValue(upper.Open(path.Dir(at)))
	return errors.Join(syscall.Mknodat(int(parent.Fd()), path.Base(at), syscall.S_IFCHR, 0), parent.Close())
}

// copyUp makes a directory and its parents in the upper layer, and reports whether the lower one has it. The kernel refuses to do so for
// a group that the user namespace lacks, such as that of a setgid directory.
func copyUp(lower, upper *os.Root, dir string) bool {
	if _, err := upper.Lstat(dir); err == nil {
		return true
	}
	if !copyUp(lower, upper, path.Dir(dir)) {
		return false
	}
	info, err := lower.Lstat(dir)
	if err != nil || !info.IsDir() {
		return false
	}
	must(upper.Mkdir(dir, 0o700))
	must(imitateDir(lower, dir, upper, dir))
	return true
}

// passThrough mounts over the overlay what does not work through it: other mounts, and the sockets and pipes by which a check may ask
// a daemon. It looks for those in the upper directories first.
func (v *View) passThrough(live, overlay *os.Root) {
	for _, at := range v.Mounts {
		must(bind(live, at, overlay, at))
	}
	for dirs, searched := []string{"."}, 0; len(dirs) > 0 && searched < maxSearched; dirs = dirs[1:] {
		entries, _ := readDir(live, dirs[0]) // the check cannot list it either
		searched += len(entries)
		for _, e := range entries {
			if e.Type().IsRegular() {
				continue
			}
			at := path.Join(dirs[0], e.Name())
			switch {
			case slices.Contains(v.Mounts, at):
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
	plain, err := os.Open(fdPath(f))
	if err != nil {
		return nil, err
	}
	defer plain.Close() //nolint:errcheck // opened for reading
	return plain.ReadDir(-1)
}
