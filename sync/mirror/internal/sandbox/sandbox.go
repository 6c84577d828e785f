// Package sandbox shows a check the new files of a mirror under their real names. Programs read their configuration by these
// names: `nginx -t` looks at /etc/nginx, and at what the files there include.
//
// So a check runs in a mount namespace of its own. A second process of this program, started by Launcher, makes the mounts in this
// package's init and then becomes the check. It lays an overlay over the mirror's directory, whose changes stay in memory. There it adds
// and removes names, and mounts each staged file at its path. The staging directory and old generations are hidden, so that a program
// that reads all subdirectories finds each file once. Other processes see none of this, and no live file changes, whatever the check writes.
//
// Without overlays the directory is read-only instead, and names cannot come or go.
package sandbox

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror/internal/layout"
)

// Spec describes a change of a mirror's directory. Without Put and Gone, the view only keeps the check's writes from the live files.
type Spec struct {
	Dir  string `json:"dir"`
	Next string `json:"next"`           // the directory in Dir with the staged files
	Live string `json:"live,omitempty"` // the generation in Dir that has the files; empty: Dir itself has them
	// Put has the files that are new or replaced, each with its temporary path below Next.
	Put  map[string]string `json:"put"`
	Gone []string          `json:"gone"`
	// Memory is an empty directory, on which the view mounts the changes of its overlay.
	Memory string `json:"memory"`
}

// changed returns the paths of Put and Gone. A directory comes before its files.
func (v *Spec) changed() []string {
	return slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(v.Gone), maps.Keys(v.Put))))
}

// links returns the names in Dir that lead to changed files in Live.
func (v *Spec) links() (names []string) {
	if v.Live == "" {
		return nil
	}
	for _, file := range v.changed() {
		names = append(names, layout.First(file))
	}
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

// launcherArg is the first argument of the second process. No user types it.
const launcherArg = "view of a check\n"

// ExitFailed is the exit code of the second process if it cannot make the mounts. Its output then begins with launcherArg.
const ExitFailed = 125

// Launcher returns the words to put before a command to run it in a sandbox. It needs a mount namespace of its own, and the result of
// Spec.Encode as its input.
func Launcher() []string { return []string{"/proc/self/exe", launcherArg} }

// Failure returns why the sandbox of a finished command could not be made; nil means that the command itself ran.
func Failure(exit int, output []byte) error {
	why, failed := strings.CutPrefix(string(output), launcherArg)
	if !failed || exit != ExitFailed {
		return nil
	}
	return errors.New(why)
}

func init() {
	if len(os.Args) < 3 || os.Args[1] != launcherArg {
		return
	}
	v := readSpec(os.Stdin)
	working, _ := os.Getwd()
	v.mount()
	_ = os.Chdir(working) // it may lie in Dir; if this user cannot name it, it stays as it is
	fmt.Fprintln(os.Stderr, execCheck(os.Args[2:]))
	os.Exit(127) // as a shell does
}

// execCheck replaces this process by a program. That has no right to mount, unless root's.
func execCheck(args []string) error {
	program, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return fmt.Errorf("give up capabilities: %w", err)
	}
	return fmt.Errorf("start %s: %w", program, syscall.Exec(program, args, os.Environ())) //nolint:gosec // the operator wrote the command
}

// Encode returns the input of the second process: the spec, and behind it the input of the check.
func (v *Spec) Encode(stdin []byte) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...), stdin...), nil
}

// What follows runs in the second process only, which ends when anything fails.

func must(err error) {
	if err != nil {
		fmt.Fprint(os.Stderr, launcherArg, err)
		os.Exit(ExitFailed)
	}
}

func mustValue[T any](v T, err error) T {
	must(err)
	return v
}

// readSpec reads the spec, and leaves the rest of the input to the check.
func readSpec(r io.Reader) (v Spec) {
	var size [4]byte
	mustValue(io.ReadFull(r, size[:]))
	text := make([]byte, binary.BigEndian.Uint32(size[:]))
	mustValue(io.ReadFull(r, text))
	must(json.Unmarshal(text, &v))
	return v
}

// mount makes Dir look as it does after the change. It names only entries of open directories, so that no link leads out of them.
func (v *Spec) mount() {
	live := v.openDir()
	var next *os.Root
	if len(v.Put)+len(v.Gone) > 0 {
		next = mustValue(live.OpenRoot(v.Next))
	}
	mounts := mountsBelow(live)
	cleared, err := v.overlay(live, next)
	switch {
	case err == nil:
		v.changeNames(v.openDir(), next, cleared)
		passThrough(live, v.openDir(), mounts)
	case v.renames(live):
		must(err)
	default:
		v.makeReadOnly(live)
	}
	dir := v.openDir()
	for file, temp := range v.Put {
		must(bind(next, temp, dir, path.Join(v.Live, file)))
	}
	for _, e := range mustValue(readDir(dir, ".")) {
		isOld := layout.IsGeneration(e.Name()) && e.Name() != v.Live
		if e.IsDir() && (isOld || e.Name() == v.Next) {
			cover(dir, e.Name())
		}
	}
}

// changeNames adds and removes names in the overlay. Cleared are the paths whose old entries are hidden already.
func (v *Spec) changeNames(dir, next *os.Root, cleared layout.Set) {
	files := mustValue(dir.OpenRoot(path.Join(".", v.Live)))
	for _, file := range v.Gone {
		if !cleared.Covers(file) {
			must(files.RemoveAll(file))
		}
	}
	for file := range v.Put {
		if !isRegular(files, file) {
			makeDirs(layout.Parent(file), next, files)
			must(files.RemoveAll(file))
			must(files.WriteFile(file, nil, 0o600))
		}
	}
	if v.Live == "" {
		return
	}
	for _, file := range v.Gone { // the next generation has no emptied directories
		removeEmpty(files, layout.Parent(file))
	}
	for _, name := range v.links() {
		_, missing := files.Lstat(name)
		switch {
		case missing != nil && isLink(dir, name):
			must(dir.Remove(name))
		case missing == nil && !isLink(dir, name):
			must(dir.RemoveAll(name))
			must(dir.Symlink(layout.LiveLink+"/"+name, name))
		}
	}
}

// renames reports whether the change adds or removes names.
func (v *Spec) renames(dir *os.Root) bool {
	for file := range v.Put {
		if !isRegular(dir, path.Join(v.Live, file)) {
			return true
		}
	}
	return len(v.Gone) > 0 || slices.ContainsFunc(v.links(), func(name string) bool { return !isLink(dir, name) })
}

func isRegular(dir *os.Root, file string) bool {
	info, err := dir.Lstat(file)
	return err == nil && info.Mode().IsRegular()
}

// isLink reports whether a name leads into the live generation.
func isLink(dir *os.Root, name string) bool {
	to, _ := dir.Readlink(name) // empty after an error
	return to == layout.LiveLink+"/"+name
}

// removeEmpty removes a directory and its parents, as far as they are empty.
func removeEmpty(files *os.Root, dir string) {
	for dir != "." && !isRegular(files, dir) && files.Remove(dir) == nil {
		dir = layout.Parent(dir)
	}
}

// makeDirs makes a directory that is only staged so far, and its parents.
func makeDirs(dir string, next, files *os.Root) {
	if _, err := files.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	makeDirs(layout.Parent(dir), next, files)
	must(files.Mkdir(dir, 0o700))
	must(ImitateDir(next, dir, files, dir))
}

// makeReadOnly refuses writes to Dir. A user namespace may not drop the flags that the mount has, so it repeats them.
func (v *Spec) makeReadOnly(live *os.Root) {
	must(bind(live, ".", live, "."))
	f := mustValue(v.openDir().Open("."))
	var mount unix.Statfs_t
	must(unix.Statfs(fdPath(f), &mount))
	has := uintptr(mount.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC) // statfs numbers them alike
	must(attach(v.Dir, "", fdPath(f), "", has|unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	must(f.Close())
}

// cover mounts an empty directory over one that has files.
func cover(dir *os.Root, name string) {
	f := mustValue(dir.OpenFile(name, unix.O_PATH, 0))
	must(attach(name, "tmpfs", fdPath(f), "tmpfs", unix.MS_RDONLY, "mode=0755"))
	must(f.Close())
}

// openDir opens the mirror's directory, as it is mounted now. A process without root is in a user namespace, where every link seems
// to be a stranger's.
func (v *Spec) openDir() *os.Root {
	if os.Geteuid() != 0 {
		return mustValue(os.OpenRoot(v.Dir))
	}
	return mustValue(safepath.OpenRoot(v.Dir))
}

// bind mounts one entry over another one, with what is mounted below it.
func bind(from *os.Root, source string, to *os.Root, target string) error {
	a, err := from.OpenFile(source, unix.O_PATH, 0)
	if err != nil {
		return err
	}
	b, err := to.OpenFile(target, unix.O_PATH, 0)
	if err != nil {
		return errors.Join(err, a.Close())
	}
	return errors.Join(attach(target, fdPath(a), fdPath(b), "", unix.MS_BIND|unix.MS_REC, ""), a.Close(), b.Close())
}

// attach mounts something. Errors call it by a name.
func attach(name, source, target, kind string, flags uintptr, options string) error {
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", name, err)
	}
	return nil
}

func fdPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }
