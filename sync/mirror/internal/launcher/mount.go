package launcher

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"syscall"
)

// mount makes Dir look as it does after the change. It names only entries of open directories, so that no link leads out of them.
func (v *View) mount() {
	live := v.openDir()
	var next *os.Root
	if len(v.Put)+len(v.Gone) > 0 {
		next = mustValue(live.OpenRoot(v.Next))
	}
	cleared, err := v.overlay(live, next)
	switch {
	case err == nil:
		v.changeNames(v.openDir(), next, cleared)
		v.passThrough(live, v.openDir())
	case v.renames(live):
		must(err)
	default:
		v.makeReadOnly(live)
	}
	dir := v.openDir()
	for file, temp := range v.Put {
		must(bind(next, temp, dir, path.Join(v.Live, file)))
	}
	for _, name := range append([]string{v.Next}, v.Retired...) {
		if info, err := dir.Lstat(name); err == nil && info.IsDir() {
			cover(dir, name)
		}
	}
}

// changeNames adds and removes names in the overlay. Cleared are the paths whose old entries are hidden already.
func (v *View) changeNames(dir, next *os.Root, cleared pathSet) {
	files := mustValue(dir.OpenRoot(path.Join(".", v.Live)))
	for _, file := range v.Gone {
		if !cleared.covers(file) {
			must(files.RemoveAll(file))
		}
	}
	for file := range v.Put {
		if !isRegular(files, file) {
			makeDirs(path.Dir(file), next, files)
			must(files.RemoveAll(file))
			must(files.WriteFile(file, nil, 0o600))
		}
	}
	if v.Live == "" {
		return
	}
	for _, file := range v.Gone { // the next generation has no emptied directories
		removeEmpty(files, path.Dir(file))
	}
	for _, name := range v.Links {
		_, missing := files.Lstat(name)
		switch {
		case missing != nil && v.isLink(dir, name):
			must(dir.Remove(name))
		case missing == nil && !v.isLink(dir, name):
			must(dir.RemoveAll(name))
			must(dir.Symlink(v.LiveLink+"/"+name, name))
		}
	}
}

// renames reports whether the change adds or removes names.
func (v *View) renames(dir *os.Root) bool {
	for file := range v.Put {
		if !isRegular(dir, path.Join(v.Live, file)) {
			return true
		}
	}
	return len(v.Gone) > 0 || slices.ContainsFunc(v.Links, func(name string) bool { return !v.isLink(dir, name) })
}

func isRegular(dir *os.Root, file string) bool {
	info, err := dir.Lstat(file)
	return err == nil && info.Mode().IsRegular()
}

// isLink reports whether a name leads into the live generation.
func (v *View) isLink(dir *os.Root, name string) bool {
	to, _ := dir.Readlink(name) // empty after an error
	return to == v.LiveLink+"/"+name
}

// removeEmpty removes a directory and its parents, as far as they are empty.
func removeEmpty(files *os.Root, dir string) {
	for dir != "." && !isRegular(files, dir) && files.Remove(dir) == nil {
		dir = path.Dir(dir)
	}
}

// makeDirs makes a directory that is only staged so far, and its parents.
func makeDirs(dir string, next, files *os.Root) {
	if _, err := files.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	makeDirs(path.Dir(dir), next, files)
	must(files.Mkdir(dir, 0o700))
	must(imitateDir(next, dir, files, dir))
}

// makeReadOnly refuses writes to Dir. A user namespace may not drop the flags that the mount has, so it repeats them.
func (v *View) makeReadOnly(live *os.Root) {
	must(bind(live, ".", live, "."))
	f := mustValue(v.openDir().Open("."))
	var mount syscall.Statfs_t
	must(syscall.Statfs(fdPath(f), &mount))
	has := uintptr(mount.Flags) & (syscall.MS_NOSUID | syscall.MS_NODEV | syscall.MS_NOEXEC) // statfs numbers them alike
	must(attach(v.Dir, "", fdPath(f), "", has|syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, ""))
	must(f.Close())
}

// cover mounts an empty directory over one that has files.
func cover(dir *os.Root, name string) {
	f := mustValue(dir.OpenFile(name, oPath, 0))
	must(attach(name, "tmpfs", fdPath(f), "tmpfs", syscall.MS_RDONLY, "mode=0755"))
	must(f.Close())
}

// openDir opens the mirror's directory, as it is mounted now. It refuses a link, by which another user could lead it anywhere.
func (v *View) openDir() *os.Root {
	dir := mustValue(os.OpenRoot(v.Dir))
	if mustValue(RealPath(dir)) != v.Dir {
		must(errors.New(v.Dir + " was replaced"))
	}
	return dir
}

// RealPath returns the absolute path of an open directory, without links.
func RealPath(dir *os.Root) (string, error) {
	f, err := dir.OpenFile(".", oPath, 0)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // it only names a place
	return os.Readlink(fdPath(f))
}

// bind mounts one entry over another one, with what is mounted below it.
func bind(from *os.Root, source string, to *os.Root, target string) error {
	a, err := from.OpenFile(source, oPath, 0)
	if err != nil {
		return err
	}
	b, err := to.OpenFile(target, oPath, 0)
	if err != nil {
		return errors.Join(err, a.Close())
	}
	return errors.Join(attach(target, fdPath(a), fdPath(b), "", syscall.MS_BIND|syscall.MS_REC, ""), a.Close(), b.Close())
}

// attach mounts something. Errors call it by a name.
func attach(name, source, target, kind string, flags uintptr, options string) error {
	if err := syscall.Mount(source, target, kind, flags, options); err != nil {
		return &fs.PathError{Op: "mount", Path: name, Err: err}
	}
	return nil
}

func fdPath(f *os.File) string { return fdName(int(f.Fd())) }
func fdName(fd int) string     { return "/proc/self/fd/" + strconv.Itoa(fd) }
