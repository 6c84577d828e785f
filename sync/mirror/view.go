package mirror

import (
	"context"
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

	"syncagent/sync/trigger"
)

// stagedVariable names the directory with all files after the change.
const stagedVariable = "SYNCAGENT_STAGED"

const maxProgram = 64 << 20 // bytes of a file that a check runs; more is no program

// view is what a check sees in the mirror's directory: what is there, with the change. Its paths are relative to that.
type view struct {
	Dir  string   `json:"dir"`
	Next string   `json:"next"`           // directory with the staged files
	Live string   `json:"live,omitempty"` // generation that they replace as a whole; empty: the files lie in the directory itself
	Put  []string `json:"put"`            // files that are new or replaced; with Live, names that become links
	Gone []string `json:"gone"`
}

// runCheck runs Options.Check, which sees the staged files under their real names, unless it compares both.
func (s *session) runCheck(ctx context.Context, p plan, files []staged) trigger.Result {
	c := trigger.Command{Args: s.m.o.Check, Timeout: s.m.o.Timeout}
	changed := p.changes()
	var paths []string // as the store names them
	for _, i := range changed {
		paths = append(paths, s.want.absolute(i.path)+"\n")
	}
	slices.Sort(paths)
	stdin := []byte(strings.Join(paths, ""))
	env := []string{
		stagedVariable + "=" + s.m.staged(), "SYNCAGENT_PREFIX=" + s.m.o.Prefix, "SYNCAGENT_DIR=" + s.m.o.Dir,
		"SYNCAGENT_CHANGED=" + strconv.Itoa(len(changed)),
	}
	s.m.sawOldFiles = ""
	if s.compares(c) {
		return s.m.run(ctx, c, stdin, env)
	}
	v, err := s.view(p, files)
	if err == nil {
		var r trigger.Result
		r, err = s.runInView(ctx, c, v, stdin, env)
		if err == nil {
			return r
		}
	}
	if !mentions(c, stagedVariable) {
		s.m.sawOldFiles = err.Error()
	}
	return s.m.run(ctx, c, stdin, env)
}

// runInView runs a command that sees a view. An error is why it cannot, and did not run.
func (s *session) runInView(ctx context.Context, c trigger.Command, v view, stdin []byte, env []string) (r trigger.Result, err error) {
	if os.Geteuid() != 0 && mentions(c, "sudo") {
		return r, errors.New("it uses sudo, which does not work there")
	}
	stdin, err = v.encode(stdin)
	if err != nil {
		return r, err
	}
	c.Via = []string{"/proc/self/exe", viewer}
	r = s.m.run(ctx, c, stdin, env)
	if why, failed := strings.CutPrefix(string(r.Output), viewer); failed && r.Exit == noView {
		return r, errors.New(why)
	}
	if notStarted, ok := errors.AsType[*fs.PathError](r.Err); ok {
		return r, notStarted.Err
	}
	return r, nil
}

// view returns what the directory will be.
func (s *session) view(p plan, files []staged) (v view, err error) {
	v = view{Dir: s.m.o.Dir, Next: name(s.m.staged()), Live: s.j.now().shown}
	for _, i := range slices.Concat(p.clear, p.remove) {
		v.Gone = append(v.Gone, i.path)
	}
	for _, f := range files {
		if f.temp != "" {
			v.Put = append(v.Put, f.item.path)
		}
	}
	if v.Live == "" {
		return v, nil
	}
	next, err := s.top.open(nextDir)
	if err != nil {
		return v, err
	}
	for i, path := range v.Gone {
		v.Gone[i] = first(path)
	}
	v.Gone = slices.DeleteFunc(v.Gone, func(n string) bool { _, err := next.Lstat(n); return err == nil })
	v.Put = nil
	entries, err := next.Entries()
	for _, e := range entries {
		if !s.generations.isLink(e.Name()) {
			v.Put = append(v.Put, e.Name())
		}
	}
	return v, err
}

// compares reports whether a command looks at the staged files and at those that are there. `nginx -t -p $SYNCAGENT_STAGED` does not:
// it means the new files, also where they include others by absolute names.
func (s *session) compares(c trigger.Command) bool {
	return slices.ContainsFunc(c.Texts(maxProgram), func(text string) bool {
		return strings.Contains(text, stagedVariable) && (strings.Contains(text, "SYNCAGENT_DIR") || strings.Contains(text, s.m.o.Dir))
	})
}

// mentions reports whether a word stands in a command, or in a file that it names.
func mentions(c trigger.Command, word string) bool {
	return slices.ContainsFunc(c.Texts(maxProgram), func(text string) bool { return strings.Contains(text, word) })
}

// Programs read their configuration by its real name: `nginx -t` looks at /etc/nginx, and at what the files there include. So
// a check runs in a mount namespace of its own, in which the mirror's directory shows the new files. A second process of this
// program makes the mounts and becomes the check. A staged file is mounted over the one that it replaces. If names come or go,
// that happens in an overlay over the directory, whose changes stay in memory.

// viewer is the first argument of that process. Nobody types it.
const viewer = "view of a check\n"

// noView is its exit code if the view cannot be made. Its output begins with viewer then.
const noView = 125

func init() {
	if len(os.Args) < 3 || os.Args[1] != viewer {
		return
	}
	v := readView(os.Stdin)
	v.mount()
	fmt.Fprintln(os.Stderr, execCheck(os.Args[2:]))
	os.Exit(127) // as a shell does
}

// execCheck replaces this process by a program. That has no right to mount, unless root's.
func execCheck(args []string) error {
	path, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return fmt.Errorf("give up capabilities: %w", err)
	}
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, args, os.Environ())) //nolint:gosec // the operator wrote the command
}

// encode returns the view as readView takes it, with the check's own input behind it.
func (v *view) encode(stdin []byte) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...), stdin...), nil
}

// What follows runs in that process only, which ends when anything fails.

func must(err error) {
	if err != nil {
		fmt.Fprint(os.Stderr, viewer, err)
		os.Exit(noView)
	}
}

func mustValue[T any](v T, err error) T {
	must(err)
	return v
}

// readView reads not a byte more than the view.
func readView(r io.Reader) (v view) {
	var size [4]byte
	mustValue(io.ReadFull(r, size[:]))
	text := make([]byte, binary.BigEndian.Uint32(size[:]))
	mustValue(io.ReadFull(r, text))
	must(json.Unmarshal(text, &v))
	return v
}

// mount makes the view. All names are those of entries below open directories, so that no link leads out of them.
func (v *view) mount() {
	dir := mustValue(os.OpenRoot(v.Dir))
	next := mustValue(dir.OpenRoot(v.Next))
	if v.renames(dir) {
		v.overlay(next)
		dir = mustValue(os.OpenRoot(v.Dir))
	}
	for _, path := range v.Gone {
		must(dir.RemoveAll(path))
	}
	if v.Live == "" {
		for _, path := range v.Put {
			showStaged(path, next, dir)
		}
		return
	}
	for _, name := range v.Put {
		must(dir.RemoveAll(name))
		must(dir.Symlink(liveLink+"/"+name, name))
	}
	bind(next, ".", dir, v.Live)
}

// renames reports whether the view has other names than the directory.
func (v *view) renames(dir *os.Root) bool {
	if len(v.Gone) > 0 || v.Live != "" {
		return len(v.Gone)+len(v.Put) > 0
	}
	return slices.ContainsFunc(v.Put, func(path string) bool {
		info, err := dir.Lstat(path)
		return err != nil || !info.Mode().IsRegular()
	})
}

// showStaged puts a staged file at its path, or the highest directory above it that is not there yet.
func showStaged(path string, next, dir *os.Root) {
	top := path
	for d := parent(path); d != "."; d = parent(d) {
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

// overlay mounts an overlay over the mirror's directory, and what was mounted below that over it again. The changed names are
// kept in a file system in memory, over the staged files, which stay open.
func (v *view) overlay(next *os.Root) {
	before, info, mounts := mustValue(os.Getwd()), mustValue(os.Stat(v.Dir)), mountsBelow(v.Dir)
	staged := mustValue(next.Open("."))
	// The paths in the options are relative, since a comma or colon there would count as the end of one.
	must(staged.Chdir())
	attach("memory", "tmpfs", fdPath(staged), "tmpfs", 0, "mode=0700")
	memory := "../" + v.Next
	must(os.Mkdir(memory+"/upper", 0o700))
	must(os.Mkdir(memory+"/work", 0o700))
	// The directory looks as it did. In a user namespace its owner may be one that we cannot name.
	st := info.Sys().(*syscall.Stat_t)
	_ = os.Chown(memory+"/upper", int(st.Uid), int(st.Gid))
	must(os.Chmod(memory+"/upper", info.Mode()))
	options := "lowerdir=..,upperdir=" + memory + "/upper,workdir=" + memory + "/work"
	if os.Geteuid() != 0 {
		options += ",userxattr"
	}
	attach("overlay", "overlay", v.Dir, "overlay", 0, options)
	for at, f := range mounts {
		attach(at, fdPath(f), at, "", unix.MS_BIND|unix.MS_REC, "")
	}
	must(os.Chdir(before))
}

// mountsBelow opens what is mounted below a directory, without what is mounted below that.
func mountsBelow(dir string) map[string]*os.File {
	found := map[string]*os.File{}
	for row := range strings.Lines(string(mustValue(os.ReadFile("/proc/self/mountinfo")))) {
		at := mustValue(strconv.Unquote(`"` + strings.ReplaceAll(strings.Fields(row)[4], `"`, `\"`) + `"`)) // it has \040 for a space
		if !strings.HasPrefix(at, dir+"/") {
			continue
		}
		for up := range found {
			if strings.HasPrefix(at, up+"/") {
				at = up
			}
		}
		found[at] = mustValue(os.OpenFile(at, unix.O_PATH, 0))
	}
	return found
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
