// Package trigger runs commands after paths changed.
//
// A Spec names a path and a shell command; Load reads specs from a directory of JSON files. A mirror notifies its Runner of
// changes that are on disk. The Runner waits a moment for more, then runs each command whose path covers one of them: at most
// one run of a trigger at a time, repeated with growing delays until it succeeds.
//
// At least once: a change counts as seen only when a run that was started after it has succeeded. The Runner reports
// that through a callback, so that its owner can remember changes over a restart. A run may therefore happen twice.
//
// Nothing that comes from the store is ever put into the command's text: paths go to its standard input, facts to its
// environment.
package trigger

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"syncagent/internal/record"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/usertext"
	"syncagent/sync/spec"
)

// Limits of a trigger directory.
const (
	DefaultTimeout = spec.DefaultTimeout
	MaxTimeout     = spec.MaxTimeout
	maxFiles       = 1000
	maxFileBytes   = 64 << 10
)

// Spec is one trigger.
type Spec struct {
	Name    string        // of the file it came from; distinct within a Runner, and kept over restarts
	Path    string        // a clean prefix: the command runs when this path or one below it changed
	Command string        // given to /bin/sh -c; empty if there are Args
	Args    []string      // a program and its arguments, without a shell
	Env     []string      // NAME=VALUE, added to our own environment
	User    string        // who runs it; empty: we
	Null    bool          // changed paths end in a NUL byte instead of a newline
	Timeout time.Duration // of one run, then its process group is killed
	// Attempts is how often it is run for the same changes when it fails, 0 means until it succeeds. After the last one
	// they count as seen.
	Attempts int
	// DebounceMin and DebounceMax replace those of the Runner, if not zero.
	DebounceMin, DebounceMax time.Duration
	// Splay replaces that of the Runner, if not zero.
	Splay time.Duration
	// Alone keeps runs for different mirrors of a Round from overlapping, by Name.
	Alone bool
}

// command is the program to run.
func (s *Spec) command() Command {
	args := s.Args
	if len(args) == 0 {
		args = []string{"/bin/sh", "-c", s.Command}
	}
	return Command{Args: args, Env: s.Env, User: s.User, Timeout: s.Timeout}
}

// title returns the command as status shows it.
func (s *Spec) title() string {
	if len(s.Args) == 0 {
		return s.Command
	}
	return strings.Join(s.Args, " ")
}

// Load reads the triggers of dir: every regular file that is named NAME or NAME.json, without further dots and without the
// tilde of an editor's copy, as JSON
//
//	{"path": "/certs", "command": "systemctl reload nginx", "timeout": "30s", "null": false}
//
// of which timeout and null may be left out. A command that is a list runs without a shell. Specs are in the order of the files' names. The joined error names each invalid
// file; the specs of the others are returned with it, and the caller decides whether to go on. The directory and the files
// must belong to root or to the caller and be writable by nobody else, since anyone who writes them runs commands as this user.
func Load(dir string) ([]Spec, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return nil, fmt.Errorf("read triggers: %w", err)
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("read triggers: %s is not a directory", dir)
	}
	if err := checkTrusted(dir, info); err != nil {
		return nil, fmt.Errorf("read triggers: %w", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read triggers: %w", err)
	}
	var specs []Spec
	var errs []error
	for _, f := range files {
		if f.IsDir() || !named(f.Name()) {
			continue
		}
		if len(specs) == maxFiles {
			errs = append(errs, fmt.Errorf("read triggers: more than %d files in %s", maxFiles, dir))
			break
		}
		name := filepath.Join(dir, f.Name())
		s, err := loadFile(name)
		if err != nil {
			errs = append(errs, fmt.Errorf("read trigger %s: %w", name, err))
			continue
		}
		specs = append(specs, s)
	}
	return specs, errors.Join(errs...)
}

// named reports whether a file with this name is a trigger. Others are copies of editors and packages, or were switched off.
func named(file string) bool {
	name := strings.TrimSuffix(file, ".json")
	return name != "" && !strings.Contains(name, ".") && !strings.HasSuffix(name, "~")
}

// LeftOut lists the files of dir that hold a trigger and are none because of their names. Hidden files and those that end in
// a tilde are nobody's mistake.
func LeftOut(dir string) (names []string) {
	files, _ := os.ReadDir(dir) // Load reports the error
	for _, f := range files[:min(len(files), maxFiles)] {
		if name := f.Name(); !f.IsDir() && !named(name) && name[0] != '.' && !strings.HasSuffix(name, "~") {
			if _, err := loadFile(filepath.Join(dir, name)); err == nil {
				names = append(names, name)
			}
		}
	}
	return names
}

func loadFile(name string) (Spec, error) {
	f, err := safepath.Open(name)
	if err != nil {
		return Spec{}, cmp.Or(errors.Unwrap(err), err) // the name is in the caller's error
	}
	defer f.Close() //nolint:errcheck // read only
	info, err := f.Stat()
	if err != nil {
		return Spec{}, err
	}
	if err := checkTrusted(name, info); err != nil {
		return Spec{}, err
	}
	b, err := usertext.Read(f, maxFileBytes)
	if err != nil {
		return Spec{}, err
	}
	return Parse(filepath.Base(name), b)
}

// Parse reads one trigger from its JSON form. Unknown keys are errors: a misspelt one would silently do nothing.
func Parse(name string, b []byte) (Spec, error) {
	var raw struct {
		Path    string  `json:"path"`
		Command command `json:"command"`
		Null    bool    `json:"null"`
		Timeout *string `json:"timeout"`
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(&raw); err != nil {
		if errors.Is(err, io.EOF) {
			return Spec{}, errors.New("the file is empty")
		}
		return Spec{}, explain(err, b)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return Spec{}, errors.New("bad json: text after the object")
	}
	s := Spec{Name: name, Command: raw.Command.line, Args: raw.Command.args, Null: raw.Null, Timeout: DefaultTimeout}
	if raw.Path == "" {
		return Spec{}, errors.New("path is missing")
	}
	var err error
	s.Path, err = record.CleanPrefix(raw.Path)
	if err != nil {
		return Spec{}, err
	}
	if err := usertext.CheckPath(s.Path); err != nil {
		return Spec{}, fmt.Errorf("path %w", err)
	}
	if strings.TrimSpace(s.title()) == "" {
		return Spec{}, errors.New("command is missing")
	}
	if strings.ContainsRune(s.title(), 0) {
		return Spec{}, errors.New("command contains a NUL byte")
	}
	if raw.Timeout != nil {
		s.Timeout, err = usertext.Duration(*raw.Timeout)
		if err != nil || s.Timeout <= 0 || s.Timeout > MaxTimeout {
			return Spec{}, fmt.Errorf("timeout %q: want a duration such as 30s, at most %s", *raw.Timeout, MaxTimeout)
		}
	}
	return s, nil
}

// command is a line for the shell, or a program with its arguments.
type command struct {
	line string
	args []string
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *command) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, &c.line) == nil || json.Unmarshal(b, &c.args) == nil {
		return nil
	}
	return errors.New(`"command": want a text such as "systemctl reload nginx"`)
}

// explain says what is wrong in the words of the file, not of this program.
func explain(err error, text []byte) error {
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	syntax, bad := errors.AsType[*json.SyntaxError](err)
	found := "a "
	if ok && (wrong.Value == "array" || wrong.Value == "object") {
		found = "an "
	}
	switch {
	case bad:
		read := text[:min(int(syntax.Offset), len(text))] // it ends with the wrong character
		r, size := utf8.DecodeLastRune(read)
		read = read[:len(read)-size]
		return fmt.Errorf(`bad json: line %d: unexpected %q; want JSON such as {"path": "/certs", "command": "true"}`, bytes.Count(read, []byte("\n"))+1, r)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("bad json: it is cut off")
	case !ok && strings.HasPrefix(err.Error(), `"`):
		return err
	case !ok:
		return fmt.Errorf("bad json: %s", strings.TrimPrefix(err.Error(), "json: "))
	case wrong.Field == "":
		return fmt.Errorf(`want one object such as {"path": "/certs", "command": "true"} in a file, not %s`, found+wrong.Value)
	case strings.EqualFold(wrong.Field, "timeout"):
		return errors.New(`"timeout": want a duration in quotes, such as "30s"`)
	case strings.EqualFold(wrong.Field, "null"):
		return errors.New(`"null": want true or false`)
	}
	return fmt.Errorf("%q: want a text in quotes, not %s", wrong.Field, found+wrong.Value)
}

// checkTrusted refuses a file or directory that somebody else than root or the caller can write. Kubernetes mounts a ConfigMap
// read-only, with mode 0777.
func checkTrusted(name string, info fs.FileInfo) error {
	perm := info.Mode().Perm()
	if perm&0o022 != 0 && !safepath.IsReadOnlyVolume(name) {
		return fmt.Errorf("%s is writable by others (mode %04o): run chmod go-w on it", name, perm)
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	if owner != 0 && owner != os.Geteuid() {
		return fmt.Errorf("%s belongs to user %d: it must belong to root or to user %d", name, owner, os.Geteuid())
	}
	return nil
}

// key is what triggers must have in common to share a run.
func (s *Spec) key() string {
	c := s.command()
	if c.mayBeLine() {
		c.Args = c.byShell()
	}
	return fmt.Sprintf("%q %q %q %t", c.Args, c.Env, c.User, s.Null)
}
