package valuecmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
)

// draft is the file in which a user edits a value. It has a private directory, which also takes the swap files and backups of the editor.
type draft struct {
	dir, file string
	original  [sha256.Size]byte // of the content before the editor ran
	ends      lineEnds          // of that content
	cutShort  bool              // a signal has ended the editor
}

// newDraft makes a file with the content that fill writes. It is named like the value, so that editors recognise its syntax.
func newDraft(at string, fill func(io.Writer) error) (*draft, error) {
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "syncagent-edit-")
	if err != nil {
		return nil, cli.CreateFailure("a directory in", parent, err).WithHint("TMPDIR names another place")
	}
	d := &draft{dir: dir, file: filepath.Join(dir, path.Base(at))}
	hash := sha256.New()
	file, err := os.OpenFile(d.file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = cmp.Or(fill(io.MultiWriter(file, hash, &d.ends)), file.Close())
	}
	if err != nil {
		return nil, errors.Join(err, d.remove())
	}
	hash.Sum(d.original[:0])
	return d, nil
}

// editorOf returns the user's editor, as a shell command.
func editorOf(env *cli.Env) (string, error) {
	editor := cmp.Or(strings.TrimSpace(os.Getenv("VISUAL")), strings.TrimSpace(os.Getenv("EDITOR")))
	if editor == "" && !env.Stdin.IsTerminal() {
		return "", cli.Usagef("there is no terminal, and neither VISUAL nor EDITOR is set").WithHint("scripts use `syncagent put PATH @FILE --if-version V`")
	}
	return cmp.Or(editor, "vi"), nil
}

// edit runs the editor on the streams of the process. The signals of the keyboard are left to the editor, since some use them as ordinary keys.
func (d *draft) edit(ctx context.Context, editor string) error {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt, syscall.SIGQUIT)
	defer signal.Stop(interrupts)
	ctx, stop := signal.NotifyContext(context.WithoutCancel(ctx), syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", scriptOf(editor), "editor", d.file) //nolint:gosec // the user's own command
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = rescueTime
	err := cmd.Run()
	d.cutShort = ctx.Err() != nil || err != nil && cmd.ProcessState.ExitCode() < 0
	switch {
	case ctx.Err() != nil:
		return api.Errorf("interrupted", "interrupted, so nothing was written")
	case err != nil:
		return api.Errorf("editor", "the editor failed (%v), so nothing was written", err)
	}
	return nil
}

// rescueTime is how long an editor may take to put unsaved text aside when it is told to end.
const rescueTime = 5 * time.Second

// scriptOf returns a shell script that runs an editor on its argument. The shell must not die of a signal that the editor survives, so it
// gives way to a single program, and otherwise catches those of the keyboard.
func scriptOf(editor string) string {
	_, err := exec.LookPath(strings.Fields(editor)[0])
	if err == nil && !strings.ContainsAny(editor, ";&|\n") {
		return "exec " + editor + ` "$@"`
	}
	return "trap : INT QUIT; " + editor + ` "$@"`
}

// rescued reports whether an editor that was cut short has left files of its own. They may have text that was not saved.
func (d *draft) rescued() bool {
	if !d.cutShort {
		return false
	}
	files, _ := os.ReadDir(d.dir) // what cannot be listed cannot be removed either
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return f.Name() != filepath.Base(d.file) })
}

// lineEnds finds out how the lines of a text end.
type lineEnds struct {
	last     byte
	lf, crlf bool // some line ends like this
}

func (e *lineEnds) Write(text []byte) (int, error) {
	for _, b := range text {
		if b == '\n' {
			e.crlf = e.crlf || e.last == '\r'
			e.lf = e.lf || e.last != '\r'
		}
		e.last = b
	}
	return len(text), nil
}

// dropAddedLineEnd removes the end of the last line if the value had none. Vim and nano add it unasked, which changes a password.
func (d *draft) dropAddedLineEnd() error {
	if d.ends.last == '\n' || d.empty() {
		return nil
	}
	file, err := os.Open(d.file)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // read only
	var now lineEnds
	size, err := io.Copy(&now, file)
	switch {
	case err != nil || now.last != '\n':
		return err
	case d.ends.crlf && !now.lf:
		return os.Truncate(d.file, size-2)
	}
	return os.Truncate(d.file, size-1)
}

// changed reports whether the file may have another content than at the start.
func (d *draft) changed() bool {
	file, err := os.Open(d.file)
	if err != nil {
		return true
	}
	defer file.Close() //nolint:errcheck // read only
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return err != nil || [sha256.Size]byte(hash.Sum(nil)) != d.original
}

// empty reports whether the file is empty or gone, so that there is no text to lose.
func (d *draft) empty() bool {
	info, err := os.Stat(d.file)
	return errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0
}

func (d *draft) remove() error { return os.RemoveAll(d.dir) }
