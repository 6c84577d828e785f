package template

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"syncagent/internal/filemode"
	"syncagent/internal/text/shell"
)

// ErrMode is wrapped by the error of a rendering whose file would either expose a secret, or become private although nobody asked for that.
var ErrMode = errors.New("the file stays as it is")

// checkMode returns such an error, with its remedies.
func (s *Source) checkMode(used *Used) error {
	cause, chosen := used.privateCause(), fs.FileMode(s.o.Mode)
	hasSecret := cause.Value != "" || cause.File != ""
	if hasSecret && chosen != 0 && !filemode.KeepsOthersOut(chosen) {
		open := "put it again with --mode default"
		if cause.Value == "" {
			open = fmt.Sprintf("run `chmod a+r %s`", shell.Quote(cause.File))
		}
		return fmt.Errorf("%w: %s, and file_mode %04o would let every user read %s. Use a private --file-mode, such as 0640 with --group; "+
			"if everyone may read it, %s", ErrMode, cause, chosen, s.o.Path, open)
	}
	if hasSecret || chosen != 0 || cause.Template == "" {
		return nil
	}
	// A strict umask makes any template private. But its text may also have a password, so its mode cannot be ignored.
	file, err := os.Stat(s.o.Path)
	isPublic := err == nil && file.Mode().IsRegular() && !filemode.KeepsOthersOut(file.Mode())
	if !isPublic {
		return nil
	}
	open := fmt.Sprintf("run `chmod a+r %s`", shell.Quote(cause.Template))
	if s.o.Stored {
		open = "put it again with --mode default"
	}
	return fmt.Errorf("%w: %s, so %s would lose its mode %04o, and other users could not read it. If everyone may read the template, %s; "+
		"to make the file private, set --file-mode 0600 (file_mode)", ErrMode, cause, s.o.Path, file.Mode().Perm(), open)
}

func (u *Used) privateCause() filemode.PrivateCause {
	cause := filemode.PrivateCause{Value: u.privateValue, File: u.privateFile, Template: u.privateTemplate}
	for _, name := range slices.Sorted(maps.Keys(u.sources)) {
		if filemode.Private(u.sources[name].Mode) {
			cause.Template = name
			break
		}
	}
	return cause
}

// PrivateCause says which inputs of the last text are private. Mirrors and commands name them when they narrow the mode of a file.
func (s *Source) PrivateCause() filemode.PrivateCause {
	used := &s.latest().Used
	cause := used.privateCause()
	cause.Value = cmp.Or(cause.Value, used.privateTemplate)
	return cause
}
