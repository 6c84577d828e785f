package trigger

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/children"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/lazyregexp"
)

const (
	maxOutput = 64 << 10        // bytes kept of a run's output
	maxWrites = 100             // versions named in SYNCAGENT_WRITE: a variable may have 128 KiB
	maxScript = 1 << 20         // bytes of a file that is searched for variables
	killGrace = 2 * time.Second // between SIGTERM and SIGKILL
	stopLag   = time.Second     // between the end of a command by SIGTERM and that of our context by the same stop
)

// Command is a program with its arguments, and how it is run.
type Command struct {
	// Args are the program, found by PATH if its name has no slash, and its arguments. A single word that names no program is a
	// line for the shell.
	Args []string
	// Defaults are variables, as NAME=VALUE, that the command gets unless our own environment or Env has them.
	Defaults []string
	Env      []string      // NAME=VALUE, added to our own environment
	User     string        // name or number of the user to run as, with that user's groups; empty: as we are
	Timeout  time.Duration // then the process group is killed
	// Via, if not empty, is a program with its first arguments that is started in place of this one, which it gets as the rest.
	// It has a mount namespace of its own and may mount there.
	Via []string
}

// Result is the outcome of one run.
type Result struct {
	Exit   int    // exit code; -1 when it was killed or not started
	Output []byte // standard output and error, the last 64 KiB
	Err    error  // nil if and only if the command ended by itself with exit code 0
	Took   time.Duration
}

// Run runs the command and waits for its end. At the timeout, or when ctx ends, the whole process group gets SIGTERM and
// two seconds later SIGKILL. Processes that the command leaves in the background live on, and their output is discarded. On
// Linux the command itself, but not its children, is killed when this process is. Env is added to Command.Env.
func (c Command) Run(ctx context.Context, stdin []byte, env ...string) Result {
	standIn, simulated := ctx.Value(standInKey{}).(StandIn)
	if simulated {
		return c.runStandIn(ctx, standIn, env)
	}
	start := time.Now()
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	args := slices.Concat(c.Via, c.words())
	cmd := exec.CommandContext(limited, args[0], args[1:]...)
	if err := awaitProgram(limited, cmd.Path); err != nil {
		return Result{Exit: -1, Err: fmt.Errorf("run command: %w", cmp.Or(ctx.Err(), err)), Took: time.Since(start)}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if len(c.Via) > 0 {
		ownMounts(cmd.SysProcAttr)
	}
	// The command ends when we are killed, so that the next start does not run it beside itself. The kernel takes the thread that
	// starts it for the parent.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	cmd.Stdin = bytes.NewReader(stdin)
	cmd.Env = slices.Concat(c.Defaults, environment(), c.Env, env)
	if err := c.setUser(cmd); err != nil {
		return Result{Exit: -1, Err: fmt.Errorf("run command: %w", err), Took: time.Since(start)}
	}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = killGrace
	out, err := newOutput()
	if err != nil {
		return Result{Exit: -1, Err: fmt.Errorf("run command: %w", err), Took: time.Since(start)}
	}
	cmd.Stdout, cmd.Stderr = out.writer, out.writer
	wait, err := children.Start(cmd)
	if err == nil {
		err = wait()
	}
	stopped := limited.Err() != nil
	if cmd.Process != nil && stopped {
		// The shell is gone by now; its children may not be, if they ignore SIGTERM.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	r := Result{Exit: -1, Output: out.finish(), Took: time.Since(start)}
	state := cmd.ProcessState
	if state != nil {
		r.Exit = state.ExitCode()
	}
	if state != nil && !stopped && endedBySIGTERM(state) {
		// A supervisor sends that signal to all processes of a service. Then the command was interrupted, and has not failed.
		pause.For(ctx, stopLag)
	}
	succeeded := state != nil && state.Success() && !stopped // err may be exec.ErrWaitDelay: a background child holds the input open
	if !succeeded {
		r.Err = c.failure(ctx, stopped, err)
	}
	return r
}

// failure returns the error of a run that has not succeeded. Stopped says that the timeout or the end of ctx has cut it short.
func (c Command) failure(ctx context.Context, stopped bool, err error) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("run command: %w", ctx.Err())
	case stopped:
		return fmt.Errorf("run command: %w after %s", ErrTimedOut, c.Timeout)
	}
	return fmt.Errorf("run command: %w", err)
}

// endedBySIGTERM reports whether that signal has killed a process, or a child whose status a shell passes on.
func endedBySIGTERM(state *os.ProcessState) bool {
	const shellOffset = 128
	status := state.Sys().(syscall.WaitStatus)
	return status.Signal() == syscall.SIGTERM || status.ExitStatus() == shellOffset+int(syscall.SIGTERM)
}

// words returns the program to start and its arguments.
func (c Command) words() []string {
	switch {
	case len(c.Args) == 1 && !isProgram(c.Args[0]) && (c.mayBeLine() || isProgram(shellPath)):
		return c.byShell()
	case len(c.Args) == 3 && c.Args[0] == shellPath && c.Args[1] == "-c":
		if line := (Command{Args: c.Args[2:]}); line.mayBeLine() && filepath.IsAbs(c.Args[2]) && isProgram(c.Args[2]) { // its path has spaces
			return line.Args
		}
	}
	return c.Args
}

const shellPath = "/bin/sh"

// isProgram reports whether a word names a file that needs no shell. One that exists but cannot be run does, for the error of its start.
func isProgram(word string) bool {
	file, err := exec.LookPath(word)
	if err != nil {
		return !errors.Is(err, exec.ErrNotFound) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) &&
			!errors.Is(err, syscall.ENAMETOOLONG)
	}
	script := readText(file, maxScript)
	return script == "" || strings.HasPrefix(script, "#!")
}

// mayBeLine reports whether the command is a single word with spaces.
func (c Command) mayBeLine() bool { return len(c.Args) == 1 && strings.ContainsAny(c.Args[0], " \t\n") }

func (c Command) byShell() []string { return []string{shellPath, "-c", c.Args[0]} }

// interpreter matches the programs whose first argument after the options is a script.
var interpreter = lazyregexp.New(`^(\.|source|(a|ba|da|k|z)?sh|python[\d.]*|perl|ruby|node|php|lua|[gm]?awk|make)$`)

// Texts returns the command and the scripts that it names, up to a size. A script is a text that begins with #!, is executable, or follows
// an interpreter. Compiled programs and data are left out: a word in them says nothing about what the command does. A script that begins
// with #! has the command before it, which may be its arguments.
func (c Command) Texts(most int64) []string {
	command := strings.Join(c.words(), " ")
	all, before := []string{command}, ""
	for word := range strings.FieldsFuncSeq(command, func(r rune) bool { return strings.ContainsRune(" \t\n;&|()<>'\"", r) }) {
		if strings.HasPrefix(word, "-") {
			continue
		}
		file, err := exec.LookPath(word)
		if err != nil {
			file = word // an interpreter may read what cannot be run
		}
		text := readText(file, most)
		switch {
		case strings.HasPrefix(text, "#!"):
			all = append(all, command+"\n"+text)
		case text != "" && (err == nil || interpreter().MatchString(before)):
			all = append(all, text)
		}
		before = filepath.Base(word)
	}
	return all
}

// readText returns the text in a regular file of at most a size. A NUL byte, which every compiled program has in its header, means that
// there is none. In a script it begins data that was appended.
func readText(file string, most int64) string {
	info, err := os.Stat(file)
	if err != nil || !info.Mode().IsRegular() || info.Size() > most {
		return ""
	}
	f, err := os.Open(file)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // opened for reading
	text, err := bufio.NewReader(io.LimitReader(f, most)).ReadString(0)
	if err == nil && !strings.HasPrefix(text, "#!") {
		return ""
	}
	return text
}

// readsMirrorVariables reports whether the command, or a script that it names, reads the variables that differ between mirrors. A script
// that hangs may do so.
func (c Command) readsMirrorVariables() bool {
	texts, err := stall.Read(strings.Join(c.Args, " "), func() ([]string, error) { return c.Texts(maxScript), nil })
	return err != nil || slices.ContainsFunc(texts, func(text string) bool {
		return strings.Contains(text, "SYNCAGENT_PREFIX") || strings.Contains(text, "SYNCAGENT_DIR") || readsPaths(text)
	})
}

var pathVariable = lazyregexp.New(`\$\{?(PREFIX|DIR|TEMPLATE|FILE)\b`)

// readsPaths reports whether a script reads one of spec.Variables, and does not set it itself.
func readsPaths(script string) bool {
	return slices.ContainsFunc(pathVariable().FindAllStringSubmatch(script, -1), func(read []string) bool {
		return !setsVariable(script, read[1])
	})
}

// setsVariable reports whether a script sets a variable by an assignment, a `for` loop or `read`.
func setsVariable(script, name string) bool {
	const beginsCommand = `(?m)^([^#\n]*[;&|(])?\s*((while|until|if|do|then|IFS=\S*) +)*`
	assigned := regexp.MustCompile(`(^|[\s;])` + name + `=`)
	named := regexp.MustCompile(beginsCommand + `(for|read( +[-\w]+| +''| +"")*) +` + name + `\b`)
	return assigned.MatchString(script) || named.MatchString(script)
}

var errNoUser = errors.New("its user is not on this host")

// setUser makes the command run as its user, with HOME, USER and LOGNAME to match.
func (c Command) setUser(cmd *exec.Cmd) error {
	if c.User == "" {
		return nil
	}
	u, err := lookupUser(c.User)
	if err != nil {
		return fmt.Errorf("%w: %w; for a user from LDAP or SSSD, begin the command with `runuser -u NAME --` instead", errNoUser, err)
	}
	cmd.Env = append(cmd.Env, "HOME="+u.HomeDir, "USER="+u.Username, "LOGNAME="+u.Username)
	if u.Uid == strconv.Itoa(os.Geteuid()) {
		return nil // setting groups would need rights that we may not have, to change nothing
	}
	groups, err := u.GroupIds()
	if err != nil {
		return fmt.Errorf("groups of user %s: %w", c.User, err)
	}
	var ids []uint32
	for _, text := range slices.Concat([]string{u.Uid, u.Gid}, groups) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return err
		}
		ids = append(ids, uint32(id))
	}
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}
	return nil
}

// lookupUser finds a user by name or number.
func lookupUser(name string) (*user.User, error) {
	if _, err := strconv.ParseUint(name, 10, 32); err == nil {
		return user.LookupId(name)
	}
	return user.Lookup(name)
}

// ownMounts gives a command a mount namespace of its own and the right to mount there. Without root that takes a user
// namespace, in which we keep our number.
func ownMounts(a *syscall.SysProcAttr) {
	a.Unshareflags = syscall.CLONE_NEWNS
	if uid, gid := os.Geteuid(), os.Getegid(); uid != 0 {
		a.Unshareflags |= syscall.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: uid, HostID: uid, Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: gid, HostID: gid, Size: 1}}
		a.AmbientCaps = []uintptr{unix.CAP_SYS_ADMIN, unix.CAP_DAC_OVERRIDE} // an overlay makes a directory of mode 0
	}
}
