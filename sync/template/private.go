package template

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
)

// ErrMode is wrapped by the error of a rendering whose file would either expose a secret, or become private although nobody asked for that.
var ErrMode = errors.New("the file stays as it is")

// ErrOpened is the ErrMode about a public file that has the private text already. It ends if the mirror knows that text as its own, since
// the mirror then undoes the chmod.
var ErrOpened = fmt.Errorf("%w", ErrMode)

// checkMode returns such an error, with its remedies.
func (s *Source) checkMode(r *Result) error {
	cause, chosen := r.Used.privateCause(), fs.FileMode(s.o.Mode)
	hasSecret := cause.Value != "" || cause.File != ""
	if hasSecret && chosen != 0 && !filemode.KeepsOthersOut(chosen) {
		return fmt.Errorf("%w: %s, and file_mode %04o would let every user read %s. Use a private --file-mode, such as 0640 with --group; "+
			"if everyone may read it, %s", ErrMode, cause, chosen, s.o.Path, s.howToOpen(&r.Used))
	}
	if chosen != 0 || cause == (filemode.PrivateCause{}) {
		return nil
	}
	mode := s.modeOfFile()
	if filemode.KeepsOthersOut(mode) || (cause.Value != "" && s.isBlank()) {
		return nil
	}
	kind := ErrMode
	if file, err := readFile(s.o.Path, MaxText); err == nil {
		if s.wrotePrivate(file.text) {
			return nil
		}
		if file.text == string(r.Text) {
			kind = ErrOpened
		}
	}
	return fmt.Errorf("%w: %s, so %s would lose its mode %04o, and other users could not read it. If everyone may read that, %s; "+
		"to make the file private, set --file-mode 0600 (file_mode)", kind, cause, s.o.Path, mode, s.howToOpen(&r.Used))
}

// modeOfFile returns the mode of the file that is rendered, or 0 if there is no regular one.
func (s *Source) modeOfFile() fs.FileMode {
	file, err := os.Stat(s.o.Path)
	if err != nil || !file.Mode().IsRegular() {
		return 0
	}
	return file.Mode().Perm()
}

// wrotePrivate reports whether the mirror has written a text as a private file. If that is public now, it has to be closed again.
func (s *Source) wrotePrivate(text string) bool {
	ask := s.editions.texts.Load()
	if ask == nil {
		return false
	}
	written, _ := (*ask)()
	private := []record.ID{versionOfText(0o600, []byte(text)).Write, versionOfText(0o640, []byte(text)).Write}
	return slices.ContainsFunc(written, func(t mirror.GoodText) bool { return slices.Contains(private, t.Version.Write) })
}

// howToOpen returns the remedy for the input that filemode.PrivateCause names.
func (s *Source) howToOpen(used *Used) string {
	cause := used.privateCause()
	file := cmp.Or(cause.File, cause.Template)
	switch {
	case cause.Value != "", cause.File == "" && s.o.Stored:
		return "put it again with --mode default"
	case cause.File != "" && used.closedDir != "":
		return fmt.Sprintf("move it, or run `chmod a+x %s`", shell.Quote(used.closedDir))
	}
	return fmt.Sprintf("run `chmod a+r %s`", shell.Quote(file))
}

// gates are the deepest directories on the way to a file that keep its group, and all others, out. Each is empty if none does.
type gates struct{ group, others string }

func gatesOf(file string) (g gates) {
	for dir := realPath(file); dir != "/"; {
		dir = filepath.Dir(dir)
		info, err := os.Stat(dir)
		if err != nil {
			continue // then the file cannot be read either
		}
		closed := filemode.Closed(0).Enter(info.Mode())
		if closed&0o070 != 0 {
			g.group = cmp.Or(g.group, dir)
		}
		if closed.Private() {
			g.others = cmp.Or(g.others, dir)
		}
	}
	return g
}

// realPath returns an absolute path without links. The last parts of the path need not exist.
func realPath(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		return "/"
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if path == "/" {
		return path
	}
	return filepath.Join(realPath(filepath.Dir(path)), filepath.Base(path))
}

// limitByDirectories takes from the mode of a result what the directories of the files that it has read do not allow. A directory that
// also protects the rendered file does not count.
func (s *Source) limitByDirectories(r *Result) {
	if len(r.Used.copied) == 0 {
		return
	}
	rendered := realPath(s.o.Path)
	counts := func(dir string) bool { return dir != "" && (s.o.Path == "" || !record.Covers(dir, rendered)) }
	for _, name := range r.Used.copied {
		g := r.Used.files[name].gates
		if counts(g.group) {
			r.Mode &^= 0o070
		}
		if !counts(g.others) {
			continue
		}
		r.Mode &^= 0o007
		if r.Used.privateFile == "" {
			r.Used.privateFile, r.Used.closedDir = name, g.others
		}
	}
}

// hiddenText stands for the private values of lists in the rendering by which showsOnlyNames tells whether they are used.
const hiddenText = "\x00"

// showsOnlyNames returns the mode of a text whose only private inputs are listed values, if it comes out the same without their
// content. A list has the content whether the template uses it or not.
func showsOnlyNames(first *run, text []byte, foreign error) (mode uint16, only bool) {
	if first.used.privateListed == "" || first.used.privateValue != "" || first.used.privateFile != "" {
		return 0, false
	}
	r, err := newRun(first.ctx, first.t, first.from, first.now)
	if err != nil {
		return 0, false
	}
	r.foreign, r.hidesListed = foreign, true
	without, err := r.execute()
	return r.mode, err == nil && bytes.Equal(without, text) && r.used.privateValue == "" && r.used.privateFile == ""
}

func (u *Used) privateCause() filemode.PrivateCause {
	cause := filemode.PrivateCause{Value: cmp.Or(u.privateValue, u.privateListed), File: u.privateFile, Template: u.privateTemplate}
	for _, name := range slices.Sorted(maps.Keys(u.sources)) {
		if filemode.Private(u.sources[name].Mode) {
			cause.Template = name
			break
		}
	}
	return cause
}

// PrivateCause says which inputs of the last text are private. Commands name them when they hide the text.
func (s *Source) PrivateCause() filemode.PrivateCause {
	used := &s.latest().Used
	cause := used.privateCause()
	cause.Value = cmp.Or(cause.Value, used.privateTemplate)
	return cause
}
