package sandbox

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// This file runs in the second process only, which ends when anything fails.

// overlay mounts an overlay over the mirror's directory, and what was mounted below that over it again. The changed names are
// kept in a file system in memory, over the staged files, which stay open. It returns that upper layer, and the result of prepare.
func (v *Spec) overlay(dir, next *os.Root) (layer *os.Root, cleared layout.Set) {
	before, mounts := mustValue(os.Getwd()), openMounts(dir)
	// Everything is named by a descriptor: the owner of the directory could redirect a path, and a comma would end an option.
	lower, staged := mustValue(dir.Open(".")), mustValue(next.Open("."))
	attach("memory", "tmpfs", fdPath(staged), "tmpfs", 0, "mode=0700")
	memory := mustValue(dir.OpenRoot(v.Next))
	must(memory.Mkdir("upper", 0o700))
	must(memory.Mkdir("work", 0o700))
	upper, work := mustValue(memory.Open("upper")), mustValue(memory.Open("work"))
	layer = mustValue(memory.OpenRoot("upper"))
	imitate(layer, ".", mustValue(lower.Stat()))
	if os.Geteuid() != 0 && !v.Hide {
		cleared = v.prepare(dir, next, layer)
	}
	if v.Outside != "" {
		for name := range v.stagingDirs(dir) {
			err := whiteOut(layer, name)
			if v.Hide {
				must(err)
			}
		}
	}
	options := "lowerdir=" + fdPath(lower) + ",upperdir=" + fdPath(upper) + ",workdir=" + fdPath(work)
	if os.Geteuid() != 0 {
		options += ",userxattr"
	}
	attach("overlay", "overlay", fdPath(lower), "overlay", 0, options)
	must(errors.Join(lower.Close(), staged.Close(), upper.Close(), work.Close()))
	for at, f := range mounts {
		attach(at, fdPath(f), v.Dir+"/"+at, "", unix.MS_BIND|unix.MS_REC, "")
	}
	must(os.Chdir(before))
	return layer, cleared
}

// prepare makes those changes in the upper layer that an overlay without root cannot make. It returns the paths whose old entries it
// has hidden.
//
// To remove a directory, or to make one in the place of a file, the kernel marks a directory as opaque. Without root that mark is an
// attribute user.*, which tmpfs lacks before Linux 6.6.
func (v *Spec) prepare(lower, next, upper *os.Root) (cleared layout.Set) {
	cleared = layout.Set{}
	paths := slices.Concat(v.Put, v.Gone)
	slices.Sort(paths) // a directory comes before its files
	for _, path := range paths {
		if cleared.Covers(path) || !copyUp(lower, upper, layout.Parent(path)) {
			continue
		}
		old, err := lower.Lstat(path)
		if err != nil {
			continue
		}
		staged, err := next.Lstat(path)
		becomesDir := err == nil && staged.IsDir() && v.Live == "" // with Live it becomes a link
		switch {
		case old.IsDir():
			cleared[path] = whiteOut(upper, path) == nil // or else the overlay tries
		case becomesDir:
			must(upper.Mkdir(path, 0o700))
			imitate(upper, path, staged)
			cleared[path] = true
		}
	}
	return cleared
}

// whiteOut hides a path of the lower layer. Before Linux 5.8 that needs CAP_MKNOD.
func whiteOut(upper *os.Root, path string) error {
	parent := mustValue(upper.Open(layout.Parent(path)))
	return errors.Join(unix.Mknodat(int(parent.Fd()), layout.Name(path), unix.S_IFCHR, 0), parent.Close())
}

// stagingDirs returns the names under which the mirrors of a directory stage their files. One write may change the files of several,
// which then check at the same time.
func (v *Spec) stagingDirs(dir *os.Root) layout.Set {
	names := layout.NewSet(v.Next)
	if !v.Hide && !v.renames(dir) { // only showCopy has an overlay, and a listing would count as the check's
		return names
	}
	for _, e := range mustValue(fs.ReadDir(dir.FS(), ".")) {
		if layout.IsMarker(e.Name()) {
			names[layout.NextDirOf(e.Name())] = true
		}
	}
	return names
}

// imitate makes a directory of the upper layer look like the real one, as far as the process may. In a user namespace the owner may be
// one that it cannot name, and a service may not set the setgid bit.
//
// It avoids Root.Chmod, which calls fchmodat2. An older systemd refuses that call with EPERM, and Go falls back only after ENOSYS.
func imitate(upper *os.Root, dir string, info fs.FileInfo) {
	st := info.Sys().(*syscall.Stat_t)
	f := mustValue(upper.Open(dir))
	_ = f.Chown(int(st.Uid), int(st.Gid))
	if f.Chmod(info.Mode()) != nil {
		must(f.Chmod(info.Mode() &^ (fs.ModeSetgid | fs.ModeSetuid)))
	}
	must(f.Close())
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
	imitate(upper, dir, info)
	return true
}

// openMounts opens what is mounted below a directory, without what is mounted below that.
func openMounts(dir *os.Root) map[string]*os.File {
	found, seen := map[string]*os.File{}, layout.Set{}
	for _, at := range mustValue(fsys.OS{}.MountsBelow(dir.Name())) {
		if !seen.HasAncestorOf(at) {
			found[at], seen[at] = mustValue(dir.OpenFile(at, unix.O_PATH, 0)), true
		}
	}
	return found
}
