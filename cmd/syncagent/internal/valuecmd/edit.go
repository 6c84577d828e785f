package valuecmd

import (
	"context"
	"crypto/sha256"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/editor"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
	"syncagent/internal/text/shell"
)

// Edit returns the command `syncagent edit`.
func Edit(env *cli.Env) *cobra.Command {
	var o writer.Options
	cmd := &cobra.Command{
		Use:   "edit PATH",
		Short: "Change the value of a path in an editor",
		Long: `Open a value in $VISUAL, $EDITOR or vi, and write it back if it has changed. A path without a value
starts empty. Nothing is written if the editor fails or leaves the file empty.`,
		Example:     `  syncagent edit /conf/app.ini --wait all`,
		Annotations: cli.Manual("values.md#edit-a-value"),
		RunE:        cli.RunWith(env, runEdit, &o),
	}
	o.AddKeyFlag(cmd)
	o.AddWaitFlags(env, cmd)
	return cmd
}

func runEdit(ctx context.Context, env *cli.Env, args []string, o writer.Options) error {
	w, err := writer.New(ctx, env, o)
	if err != nil {
		return err
	}
	path := args[0]
	if err := checkNewPath(path); err != nil {
		return err
	}
	opened, err := env.Newest(ctx, path)
	if err == nil && opened == nil {
		err = checkNoPrefix(ctx, env, path)
	}
	if err != nil {
		return err
	}
	if opened.GetRegistration() && opened.GetExpires() == nil { // the edited value would stay when its host is removed
		return api.RegistrationError(path)
	}
	if err := w.CheckRights(ctx, path); api.CodeOf(err) == api.CodeDenied { // other errors may pass while the user types
		return err
	}
	quotedFlag := "" // that a put needs to write the text
	d, err := editor.Open(env, editor.Text{
		Title:      path,
		FileName:   filepath.Base(path),
		Fill:       func(file io.Writer) error { return fetch(ctx, env, opened, file) },
		KeepsEnd:   opened != nil,
		ForScripts: "syncagent put PATH @FILE --if-version V",
		IfEmptied:  "to store an empty value: syncagent put " + shell.Quote(path) + " ''",
		Writes: func(quotedFile string) string { // by a pipe, or a new value would get the private mode of the file
			return "cat " + quotedFile + " | syncagent put " + shell.Quote(path) + " -" + quotedFlag
		},
	})
	if err != nil {
		return err
	}
	ctx, stop := d.Edit(ctx)
	defer stop()
	outcome := edited{path: path, opened: opened.GetVersion(), original: d.Original, result: opened.GetVersion()}
	w.OnWrite = func(r *apiv1.WriteResponse) { outcome.result = r.GetVersion() }
	changed, err := d.Save(ctx, func() error {
		err := saveDraft(ctx, env, w, path, opened, d)
		if api.CodeOf(err) == api.CodeModeUnknown {
			quotedFlag = modeFlagFor(d.File)
		}
		return err
	})
	if err != nil {
		return err
	}
	if !changed && opened != nil {
		w.Expect(path, opened.GetVersion())
	}
	if err := w.AwaitHosts(ctx); err != nil {
		return err
	}
	if err := outcome.checkRivals(ctx, env, w); err != nil {
		return err
	}
	w.NoteResult()
	return nil
}

// modeFlagFor returns the flag for the put of a file that was refused without one. Unlike a named mode, --make-private leaves the path
// public if the user removes the key first.
func modeFlagFor(name string) string {
	file, err := cli.OpenFile("edited file", name)
	if err == nil {
		defer file.Close()                                //nolint:errcheck // read only
		if hasKey, _ := filemode.ReadsKey(file); hasKey { // the other flag works too
			return " --make-private"
		}
	}
	return " --mode MODE"
}

// checkNoPrefix refuses a new value at a path that has others below it: no mirror could write a file there.
func checkNoPrefix(ctx context.Context, env *cli.Env, at string) error {
	below, _ := cli.Ask(ctx, env, env.Agent().KV.Count, &apiv1.CountRequest{Prefix: at}) // a caller that may only write gets no answer
	if below.GetCount() == 0 {
		return nil
	}
	return cli.Usagef("%s is a prefix with %s below it", at, api.Counted(below.GetCount(), "path")).
		WithHint("`syncagent ls %s` lists them; name one of them", shell.Quote(at))
}

// fetch copies the value of an entry, which may be nil.
func fetch(ctx context.Context, env *cli.Env, e *apiv1.Entry, to io.Writer) error {
	if e == nil {
		return nil
	}
	return env.Download(ctx, e.GetPath(), e.GetVersion(), func(_ *apiv1.Entry, content io.Reader) error {
		_, err := io.Copy(to, content)
		return err
	})
}

// contentSum returns the hash of an entry's value.
func contentSum(ctx context.Context, env *cli.Env, e *apiv1.Entry) ([sha256.Size]byte, error) {
	hash := sha256.New()
	err := fetch(ctx, env, e, hash)
	return [sha256.Size]byte(hash.Sum(nil)), err
}

// saveDraft writes the edited text in place of the entry that was opened.
func saveDraft(ctx context.Context, env *cli.Env, w *writer.Writer, path string, opened *apiv1.Entry, d *editor.Draft) error {
	file, err := cli.OpenFile("edited file", d.File)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // read only
	put := &apiv1.PutRequest{Path: path, IfAbsent: true}
	if opened != nil {
		replaced, err := afterRenewals(ctx, env, opened, d.Original)
		if err != nil {
			return err
		}
		put = putLike(path, replaced)
		put.IfVersion = replaced.GetVersion()
	}
	small, large, err := batch.ReadValue(file)
	if err != nil {
		return err
	}
	put.Value = small
	done, err := w.Write(ctx, batch.PutOps(put), large)
	if api.CodeOf(err) == api.CodePrecondition {
		return api.Errorf(api.CodePrecondition, "%s has changed while you were editing it, so nothing was written", path).
			WithHint("`syncagent diff %s` shows the other change", shell.Quote(path))
	}
	if err == nil {
		printWrite(env, done, path+" written")
	}
	return err
}

// afterRenewals returns the newest entry of a path if that only renews the opened one, whose content has this hash. Otherwise it
// returns the opened one. It fails if a value with an expiry is gone.
func afterRenewals(ctx context.Context, env *cli.Env, opened *apiv1.Entry, sum [sha256.Size]byte) (*apiv1.Entry, error) {
	if opened.GetExpires() == nil {
		return opened, nil
	}
	newest, err := env.Newest(ctx, opened.GetPath())
	if err == nil && newest == nil {
		return nil, api.Errorf(api.CodePrecondition, "%s has expired or was deleted while you were editing it, so nothing was written", opened.GetPath())
	}
	if err != nil || newest.GetExpires() == nil || newest.GetMode() != opened.GetMode() {
		return opened, err
	}
	now, err := contentSum(ctx, env, newest)
	if err != nil || now != sum {
		return opened, err
	}
	return newest, nil
}
