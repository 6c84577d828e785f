package editor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/text/shell"
)

// Text describes the content that a command such as `syncagent edit` opens in the user's editor, and the hints to print if that fails.
type Text struct {
	Title    string                // names it in messages
	FileName string                // lets the editor recognise the syntax
	Fill     func(io.Writer) error // writes the present content
	KeepsEnd bool                  // a last line without a line end stays without one

	ForScripts string                         // the command to use where there is no editor
	IfEmptied  string                         // the hint for a user who has emptied the file; may be empty
	Writes     func(quotedFile string) string // returns the command that writes a file
}

// Draft is the file in which a user edits a text. It has a private directory, which also takes the swap files and backups of the editor.
type Draft struct {
	File     string
	Original [sha256.Size]byte // the hash of the content before the editor ran

	env      *cli.Env
	text     Text
	dir      string
	ends     lineEnds // of the original content
	failure  error    // of the editor
	cutShort bool     // a signal has ended the editor
	outdated bool     // writing the file would undo somebody else's change
	kept     bool     // the file stays although Save succeeds
}

// Open makes the file for a text. It fails if there is no editor to run.
func Open(env *cli.Env, t Text) (*Draft, error) {
	if chosen() == "" && !env.Stdin.IsTerminal() {
		return nil, cli.Usagef("there is no terminal, and neither VISUAL nor EDITOR is set").WithHint("scripts use `%s`", t.ForScripts)
	}
	parent, err := filepath.Abs(os.TempDir())
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "syncagent-edit-")
	if err != nil {
		return nil, cli.CreateFailure("a directory in", parent, err).WithHint("TMPDIR names another place")
	}
	d := &Draft{File: filepath.Join(dir, t.FileName), env: env, text: t, dir: dir}
	hash := sha256.New()
	file, err := os.OpenFile(d.File, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = cmp.Or(t.Fill(io.MultiWriter(file, hash, &d.ends)), file.Close())
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	hash.Sum(d.Original[:0])
	return d, nil
}

// OpenApplied is Open for a text that the command apply, such as "syncagent acl apply", takes as a file.
func OpenApplied(env *cli.Env, title, fileName string, content []byte, apply string) (*Draft, error) {
	return Open(env, Text{
		Title:    title,
		FileName: fileName,
		Fill: func(file io.Writer) error {
			_, err := file.Write(content)
			return err
		},
		ForScripts: apply + " FILE",
		Writes:     func(quotedFile string) string { return apply + " " + quotedFile },
	})
}

// Edit runs the editor; Save reports its failure. An interrupt until then was meant for the editor, so the command must continue with
// the context that Edit returns.
func (d *Draft) Edit(ctx context.Context) (_ context.Context, stop func()) {
	d.failure = d.run(ctx)
	if d.text.KeepsEnd {
		d.failure = cmp.Or(d.failure, d.dropAddedLineEnd())
	}
	return d.env.Resume(ctx)
}

// Save calls write if the editor has succeeded, and has changed the file without emptying it. It then removes the file, unless the
// user's text was not written: the error names it then.
func (d *Draft) Save(ctx context.Context, write func() error) (changed bool, err error) {
	changed, err = d.changed(), d.failure
	switch {
	case err != nil:
	case !changed:
		d.env.Note("%s is unchanged", d.text.Title)
	case d.empty() && userfile.IsRegular(d.File): // write reports a file that is gone
		err = cli.Usagef("the editor left the file empty; nothing was written").WithHint("%s", d.text.IfEmptied)
	default:
		err = write()
	}
	switch {
	case err != nil && changed && !d.empty():
		return changed, d.namedIn(cli.Classify(ctx, err))
	case d.rescued():
		return changed, api.ErrorOf(err).WithHint("the editor has left files in %s, which may have your text; remove them afterwards", shell.Quote(d.dir))
	case d.kept:
		d.env.Warn("nothing was written; your text is in %s", d.File)
		d.env.Hint("%s", d.nextStep())
		return changed, err
	}
	failed := os.RemoveAll(d.dir)
	if failed != nil {
		d.env.Warn("a copy of %s stays behind: %v", d.text.Title, failed)
	}
	return changed, err
}

// Keep makes Save leave the file, for a dry run.
func (d *Draft) Keep() { d.kept = true }

// Outdated returns the error for a text that somebody else has replaced since Open.
func (d *Draft) Outdated() error {
	d.outdated = true
	return api.Errorf(api.CodePrecondition, "%s has changed while you were editing it, so nothing was written", d.text.Title)
}

// namedIn adds to an error where the user's text is.
func (d *Draft) namedIn(e *api.Error) *api.Error {
	separator := "; "
	if strings.Contains(e.Message, "\n") {
		separator = "\n"
	}
	e.Message += separator + "your text is in " + d.File
	e.Hint = strings.TrimSpace(e.Hint + "\n" + d.nextStep())
	e.Err = nil // its cause is classified already
	return e
}

func (d *Draft) nextStep() string {
	if d.outdated {
		return "run this command again, and copy your change from that file; then remove " + shell.Quote(d.dir)
	}
	return "when the text is right, `" + d.text.Writes(shell.Quote(d.File)) + "` writes it; then remove " + shell.Quote(d.dir)
}

// rescued reports whether an editor that was cut short has left files of its own. They may have text that was not saved.
func (d *Draft) rescued() bool {
	if !d.cutShort {
		return false
	}
	files, _ := os.ReadDir(d.dir) // what cannot be listed cannot be removed either
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return f.Name() != filepath.Base(d.File) })
}

// changed reports whether the file may have another content than at the start.
func (d *Draft) changed() bool {
	file, err := os.Open(d.File)
	if err != nil {
		return true
	}
	defer file.Close() //nolint:errcheck // read only
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return err != nil || [sha256.Size]byte(hash.Sum(nil)) != d.Original
}

// empty reports whether the file is empty or gone, so that there is no text to lose.
func (d *Draft) empty() bool {
	info, err := os.Stat(d.File)
	return errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0
}
