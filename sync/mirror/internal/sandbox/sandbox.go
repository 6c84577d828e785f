// Package sandbox shows a check the new files of a mirror under their real names. Programs read their configuration by these
// names: `nginx -t` looks at /etc/nginx, and at what the files there include.
//
// So a check runs in a mount namespace of its own. A second process of this program, started by Launcher, makes the mounts in this
// package's init and then becomes the check. A staged file is mounted over the one that it replaces. If names come or go, that
// happens in an overlay whose changes stay in memory. The staged files and old generations are covered, so that a program
// that reads all subdirectories finds each file once. Other processes see none of this, and no file of the mirror changes.
//
// Only an overlay can hide the name of the staging directory, too. But it drops what the check writes, so see Spec.Hide.
package sandbox

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/internal/safepath"
	"syncagent/sync/mirror/internal/layout"
)

// Spec describes a change of a mirror's directory. Its paths are relative to Dir.
type Spec struct {
	Dir  string   `json:"dir"`
	Next string   `json:"next"`           // directory with the staged files
	Live string   `json:"live,omitempty"` // generation that they replace as a whole; empty: the files lie in the directory itself
	Put  []string `json:"put"`            // files that are new or replaced; with Live, names that become links
	Gone []string `json:"gone"`
	// Links are the names that lead to changed files in Live.
	Links []string `json:"-"`
	// Temps has the temporary name of each file of Put, in its directory below Next. It requires Outside, and no Live. If it is nil,
	// Next has all files under their real names.
	Temps map[string]string `json:"temps,omitzero"`
	// Outside is the absolute name for a directory that nobody else uses. If it is not empty, the check finds Next empty or not
	// at all, and all files after the change in StagedOutside.
	Outside string `json:"outside,omitempty"`
	// Hide asks for an overlay that hides Next, for a change that needs none. It requires Outside. A check that writes below Dir then
	// fails with ExitFailed, because it could otherwise rely on its writes.
	Hide bool `json:"hide,omitempty"`
	// ReadOnly refuses writes below StagedOutside. It requires Outside.
	ReadOnly bool `json:"read_only,omitempty"`
}

// StagedOutside returns where the staged files are shown, see Spec.Outside.
func (v *Spec) StagedOutside() string { return v.Outside + "/files" }

// NeedsOverlay reports whether the change adds or removes names.
func (v *Spec) NeedsOverlay() bool {
	dir, err := os.OpenRoot(v.Dir)
	if err != nil {
		return true // it has none of the names
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	return v.renames(dir)
}

// Covered returns the paths through which a check reaches the changed files. If another process replaces one, the check finds that
// process's file: the kernel drops a mount together with the entry that it covers, see mount_namespaces(7).
func (v *Spec) Covered() []string {
	if v.Live == "" {
		return v.Put
	}
	return slices.Concat(v.Links, []string{v.Live})
}

// PutLostLinks adds to Put those of Links that are no longer links into Live.
func (v *Spec) PutLostLinks() {
	put := layout.NewSet(v.Put...)
	v.Put = slices.Clone(v.Put)
	for _, name := range v.Links {
		to, _ := os.Readlink(v.Dir + "/" + name) // empty after an error
		if to != layout.LiveLink+"/"+name && !put[name] {
			v.Put = append(v.Put, name)
		}
	}
}

// copyDir is where Outside leads if it is a link, see showCopy.
func (v *Spec) copyDir() string { return v.Outside + ".copy" }

// CopyWasUsed reports whether any process has looked for the files of Temps at StagedOutside. The access time of the link
// Outside tells, unless the process has it on a mount that keeps none or is read-only.
func (v *Spec) CopyWasUsed() bool {
	var link unix.Stat_t
	return v.Temps != nil && unix.Lstat(v.Outside, &link) == nil && link.Atim != link.Mtim
}

// KeepsAccessTimes reports whether CopyWasUsed can tell.
func (v *Spec) KeepsAccessTimes() bool {
	var mount unix.Statfs_t
	return unix.Statfs(layout.Parent(v.Outside), &mount) == nil && mount.Flags&unix.ST_NOATIME == 0
}

// Clean removes Spec.Outside after the check.
func (v *Spec) Clean() {
	if v.Outside == "" {
		return
	}
	_ = os.RemoveAll(v.Outside) // the next check replaces what is left
	_ = os.RemoveAll(v.copyDir())
}

// launcherArg is the first argument of the second process. No user types it.
const launcherArg = "view of a check\n"

// ExitFailed is the exit code of the second process if it cannot make the mounts. Its output then begins with launcherArg.
const ExitFailed = 125

// Launcher returns the words to put before a command to run it in a sandbox. It needs a mount namespace of its own, and the result of
// Spec.Encode as its input.
func Launcher() []string { return []string{"/proc/self/exe", launcherArg} }

// ErrNoRoom says that Spec.Outside could not be made.
var ErrNoRoom = errors.New("it cannot run while the disk of the state directory is full: see df and df -i")

// Failure returns why the sandbox of a finished command could not be made; nil means that the command itself ran.
func Failure(exit int, output []byte) error {
	why, failed := strings.CutPrefix(string(output), launcherArg)
	switch {
	case !failed || exit != ExitFailed:
		return nil
	case why == ErrNoRoom.Error(): // see mustFit
		return ErrNoRoom
	}
	return errors.New(why)
}

func init() {
	if len(os.Args) < 3 || os.Args[1] != launcherArg {
		return
	}
	v := readSpec(os.Stdin)
	upper := v.mount()
	if v.Hide {
		os.Exit(runWithoutWrites(os.Args[2:], upper))
	}
	fmt.Fprintln(os.Stderr, execCheck(os.Args[2:]))
	os.Exit(127) // as a shell does
}

// execCheck replaces this process by a program. That has no right to mount, unless root's.
func execCheck(args []string) error {
	path, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	if err := dropCapabilities(); err != nil {
		return fmt.Errorf("give up capabilities: %w", err)
	}
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, args, os.Environ())) //nolint:gosec // the operator wrote the command
}

func dropCapabilities() error {
	return unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)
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

// mustFit is must for a new entry in the state directory. A mount also fails with ENOSPC, but at a limit of the host.
func mustFit(err error) {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		err = ErrNoRoom
	}
	must(err)
}

func mustValue[T any](v T, err error) T {
	must(err)
	return v
}

// runWithoutWrites runs a check as execCheck does, and returns its exit code. It fails if the check has passed, but has changed the overlay.
func runWithoutWrites(args []string, upper *os.Root) int {
	hidden := mustValue(fs.ReadDir(upper.FS(), "."))
	must(dropCapabilities())
	check := exec.Command(args[0], args[1:]...) //nolint:gosec // the operator wrote the command
	check.Stdin, check.Stdout, check.Stderr = os.Stdin, os.Stdout, os.Stderr
	if check.Run() != nil {
		return max(check.ProcessState.ExitCode(), 1)
	}
	if changed := mustValue(fs.ReadDir(upper.FS(), ".")); len(changed) > len(hidden) {
		return ExitFailed
	}
	return 0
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

// mount makes the mounts. It returns the upper layer of the overlay over Dir; nil without one.
func (v *Spec) mount() (upper *os.Root) {
	dir := v.openDir()
	switch {
	case v.Temps != nil:
		v.showCopy(dir)
	case v.Outside != "":
		v.makeOutside(v.Dir + "/" + v.Next)
		bind(dir, v.Next, mustValue(os.OpenRoot(v.Outside)), layout.Name(v.StagedOutside()))
		v.protect(v.StagedOutside())
	}
	return v.show(dir, v.Hide || v.renames(dir))
}

// show makes Dir look as it does after the change. It names only entries of open directories, so that no link leads out of them.
func (v *Spec) show(dir *os.Root, inOverlay bool) (upper *os.Root) {
	next := mustValue(dir.OpenRoot(v.Next))
	var cleared layout.Set
	if inOverlay {
		upper, cleared = v.overlay(dir, next)
		dir = v.openDir()
	}
	for _, path := range v.Gone {
		if !cleared.Covers(path) {
			must(dir.RemoveAll(path))
		}
	}
	switch {
	case v.Live != "":
		v.showGeneration(next, dir)
	case v.Temps != nil:
		for _, path := range v.Put {
			showTemp(path, v.Temps[path], next, dir)
		}
	default:
		for _, path := range v.Put {
			showStaged(path, next, dir)
		}
	}
	if _, err := dir.Lstat(v.Next); err == nil && v.Outside != "" {
		cover(dir, v.Next)
	}
	return upper
}

// showGeneration puts the staged files in the place of the live generation, and hides the others.
func (v *Spec) showGeneration(next, dir *os.Root) {
	for _, name := range v.Put {
		must(dir.RemoveAll(name))
		must(dir.Symlink(layout.LiveLink+"/"+name, name))
	}
	bind(next, ".", dir, v.Live)
	for _, e := range mustValue(fs.ReadDir(dir.FS(), ".")) {
		if e.IsDir() && layout.IsGeneration(e.Name()) && e.Name() != v.Live {
			cover(dir, e.Name())
		}
	}
}

// showCopy shows the change a second time at StagedOutside. An overlay keeps what a check builds there away from the live files.
//
// The copy also has emptied directories and the files of others, so it serves only a check whose use of it goes unnoticed. To notice
// a use, Outside is a link. The path stays the same as without Temps, because a check may keep it for its next run.
//
// The link for other processes leads into this view. A daemon that may not enter it gets an error. One that resolves links itself, as
// Docker does, finds a loop; at a free name Docker would make an empty directory, which many checks pass.
func (v *Spec) showCopy(dir *os.Root) {
	second := *v
	second.Outside = v.copyDir()
	second.Dir = second.StagedOutside()
	second.makeOutside("/proc/" + mustValue(os.Readlink("/proc/self")) + "/root" + second.Dir)
	f := mustValue(dir.Open("."))
	attach(second.Dir, fdPath(f), second.Dir, "", unix.MS_BIND|unix.MS_REC, "")
	must(f.Close())
	second.show(second.openDir(), true)
	v.protect(second.Dir)
	must(os.RemoveAll(v.Outside))
	mustFit(os.Symlink(second.Outside, v.Outside))
	_ = unix.Lutimes(v.Outside, make([]unix.Timeval, 2)) // or CopyWasUsed would miss an access within the same tick
}

// protect applies ReadOnly to a mount. A user namespace may not drop the flags that the mount has, so it repeats them.
func (v *Spec) protect(at string) {
	if !v.ReadOnly {
		return
	}
	var mount unix.Statfs_t
	must(unix.Statfs(at, &mount))
	has := uintptr(mount.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC) // statfs numbers them alike
	attach(at, "", at, "", has|unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, "")
}

// makeOutside makes StagedOutside: an empty directory for the check, and a symbolic link for everybody else. The check may pass that
// name to a daemon, which sees none of the mounts.
func (v *Spec) makeOutside(linkTo string) {
	must(os.RemoveAll(v.Outside))
	mustFit(os.Mkdir(v.Outside, 0o700))
	mustFit(os.Symlink(linkTo, v.StagedOutside()))
	attach("memory", "tmpfs", v.Outside, "tmpfs", 0, "mode=0755")
	must(os.Mkdir(v.StagedOutside(), 0o700))
}

// cover mounts an empty directory over one that has files.
func cover(dir *os.Root, name string) {
	f := mustValue(dir.OpenFile(name, unix.O_PATH, 0))
	attach(name, "tmpfs", fdPath(f), "tmpfs", unix.MS_RDONLY, "mode=0755")
	must(f.Close())
}

// openDir opens the mirror's directory. A process without root is in a user namespace, where every link seems to be a stranger's.
func (v *Spec) openDir() *os.Root {
	if os.Geteuid() != 0 {
		return mustValue(os.OpenRoot(v.Dir))
	}
	return mustValue(safepath.OpenRoot(v.Dir))
}

// renames reports whether the change adds or removes names.
func (v *Spec) renames(dir *os.Root) bool {
	if len(v.Gone) > 0 || v.Live != "" {
		return len(v.Gone)+len(v.Put) > 0
	}
	return slices.ContainsFunc(v.Put, func(path string) bool {
		info, err := dir.Lstat(path)
		return err != nil || !info.Mode().IsRegular()
	})
}

// showTemp puts a file with a temporary name at its path.
func showTemp(path, temp string, next, dir *os.Root) {
	if info, err := dir.Lstat(path); err != nil || !info.Mode().IsRegular() {
		makeDirs(layout.Parent(path), next, dir)
		must(dir.RemoveAll(path))
		must(dir.WriteFile(path, nil, 0o600))
	}
	bind(next, layout.Join(layout.Parent(path), temp), dir, path)
}

// makeDirs makes a directory that is only staged so far, and its parents.
func makeDirs(path string, next, dir *os.Root) {
	if _, err := dir.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	makeDirs(layout.Parent(path), next, dir)
	must(dir.Mkdir(path, 0o700))
	imitate(dir, path, mustValue(next.Lstat(path)))
}

// showStaged puts a staged file at its path, or the highest directory above it that is not there yet.
func showStaged(path string, next, dir *os.Root) {
	top := path
	for d := layout.Parent(path); d != "."; d = layout.Parent(d) {
		if _, err := dir.Lstat(d); errors.Is(err, fs.ErrNotExist) {
			top = d
		}
	}
	staged := mustValue(next.Lstat(top))
	info, err := dir.Lstat(top)
	if err == nil && os.SameFile(info, staged) { // its whole directory is shown
		return
	}
	if err != nil || !info.Mode().IsRegular() {
		must(dir.RemoveAll(top))
		if staged.IsDir() {
			must(dir.Mkdir(top, 0o700))
		} else {
			must(dir.WriteFile(top, nil, 0o600))
		}
	}
	bind(next, top, dir, top)
}

// bind mounts one entry over another one.
func bind(from *os.Root, source string, to *os.Root, target string) {
	a, b := mustValue(from.OpenFile(source, unix.O_PATH, 0)), mustValue(to.OpenFile(target, unix.O_PATH, 0))
	attach(target, fdPath(a), fdPath(b), "", unix.MS_BIND, "")
	must(errors.Join(a.Close(), b.Close()))
}

// attach mounts something. Errors call it by a name.
func attach(name, source, target, kind string, flags uintptr, options string) {
	if err := unix.Mount(source, target, kind, flags, options); err != nil {
		must(fmt.Errorf("mount %s: %w", name, err))
	}
}

func fdPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }
