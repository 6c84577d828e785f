// Package launcher is the second process of a check; see package sandbox. It reads a View, makes the mounts and becomes the check. All
// that happens in this package's init, and the process ends when anything fails.
//
// It is a process of the whole program, which takes many milliseconds to initialise. Go initialises next the first package, by import
// path, whose imports are ready. Nearly all packages wait for unicode, through strings, bytes, reflect or fmt, and unicode sorts after
// this one. So this package runs before them, as long as it imports nothing that leads to unicode.
package launcher

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// Arg is the first argument of the process. No user types it.
const Arg = "view of a check\n"

// ExitFailed is the exit code of the process if it cannot make the mounts. Its output then begins with Arg.
const ExitFailed = 125

// These are missing from package syscall.
const (
	oPath                = 0x200000
	prCapAmbient         = 47
	prCapAmbientClearAll = 4
)

func init() {
	if len(os.Args) < 3 || os.Args[1] != Arg {
		return
	}
	v := mustValue(readView(os.Stdin))
	working, _ := os.Getwd()
	v.mount()
	_ = os.Chdir(working)                          // it may lie in Dir; if this user cannot name it, it stays as it is
	exit(127, execCheck(os.Args[2:]).Error()+"\n") // as a shell does
}

// execCheck replaces this process by a program. That has no right to mount, unless root's.
func execCheck(args []string) error {
	program, err := lookPath(args[0], os.Getenv("PATH"))
	if err != nil {
		return &fs.PathError{Op: "start", Path: args[0], Err: err}
	}
	if _, _, errno := syscall.RawSyscall(syscall.SYS_PRCTL, prCapAmbient, prCapAmbientClearAll, 0); errno != 0 {
		return os.NewSyscallError("give up capabilities", errno)
	}
	return &fs.PathError{Op: "start", Path: program, Err: syscall.Exec(program, args, os.Environ())} //nolint:gosec // the operator wrote the command
}

var (
	errNotFound = errors.New("executable file not found in $PATH")
	errRelative = errors.New("cannot run executable found relative to current directory")
)

// lookPath finds a program as exec.LookPath does, given the value of PATH. It has to look in the view: the change may add the program.
func lookPath(name, list string) (string, error) {
	if len(split(name, '/')) > 1 {
		return name, nil
	}
	const mayExecute = 1
	for _, dir := range split(list, ':') {
		if dir == "" {
			dir = "."
		}
		file := dir + "/" + name
		info, err := os.Stat(file)
		switch {
		case err != nil || info.IsDir() || syscall.Access(file, mayExecute) != nil:
		case file[0] != '/':
			return "", errRelative
		default:
			return file, nil
		}
	}
	return "", errNotFound
}

// split is strings.Split for one byte.
func split(text string, separator byte) (parts []string) {
	start := 0
	for i := range len(text) {
		if text[i] == separator {
			parts = append(parts, text[start:i])
			start = i + 1
		}
	}
	return append(parts, text[start:])
}

func exit(code int, output string) {
	_, _ = os.Stderr.WriteString(output) // there is nobody else to tell
	os.Exit(code)
}

func must(err error) {
	if err != nil {
		exit(ExitFailed, Arg+err.Error())
	}
}

func mustValue[T any](v T, err error) T {
	must(err)
	return v
}
