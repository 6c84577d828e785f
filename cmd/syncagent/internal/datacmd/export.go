package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/sys/interrupt"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/shell"
)

type exportOptions struct {
	format, backup, identity string
	covers                   []string
	partial, foreign         bool
}

// Export returns the command `syncagent export`.
func Export(env *cli.Env) *cobra.Command {
	var o exportOptions
	cmd := &cobra.Command{
		Use:        "export PREFIX DEST",
		SuggestFor: []string{"download"},
		Short:      "Export values to a directory, a tar file or JSON lines",
		Long: `Copy everything below PREFIX to DEST: a new or empty directory, a tar file (.tar, .tar.gz, .tgz) or
JSON lines (.json, .jsonl, or "-" for standard output). It is not a backup: it has no history.`,
		Example: `  # To a tar file, which "syncagent import" reads back
  syncagent export /certs certs.tar.gz

  # As environment variables, for EnvironmentFile= of systemd
  syncagent export /app /etc/app.env --format env

  # Take old values from a backup
  syncagent export /certs old.tar --backup /var/backups/syncagent`,
		RunE: cli.RunWith(env, runExport, &o),
	}
	cmd.Flags().StringVar(&o.format, "format", "", "`FORMAT` of DEST: dir, tar, json or env (default: by its name)")
	cmd.Flags().StringVar(&o.backup, "backup", "", "read the values from the backup in `FILE`")
	cmd.Flags().StringVar(&o.identity, "identity", "", "decrypt the backup with the age identity in `FILE`")
	addCoversFlag(cmd, &o.covers)
	cmd.Flags().BoolVar(&o.partial, "partial", false, "export the available values, even if they are only a part of PREFIX")
	cmd.Flags().BoolVar(&o.foreign, "foreign", false, "accept a backup of another network, or of admins that this host does not trust")
	env.CompleteFlag(cmd, "format", cobra.FixedCompletions([]string{"dir", "tar", "json", "env"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// Formats of an export. An import takes them, too.
const (
	formatDir  = "dir"
	formatTar  = "tar"
	formatJSON = "json"
	formatEnv  = "env"
)

// exportFormat returns the format that the name of a destination implies.
func exportFormat(dest string) string {
	info, err := os.Stat(dest)
	switch {
	case dest == "-":
		return formatJSON
	case err == nil && info.IsDir(), strings.HasSuffix(dest, "/"):
		return formatDir
	case strings.HasSuffix(dest, ".tar"), zipped(dest):
		return formatTar
	case strings.HasSuffix(dest, ".json"), strings.HasSuffix(dest, ".jsonl"):
		return formatJSON
	}
	return formatDir
}

func zipped(name string) bool {
	return strings.HasSuffix(name, ".tar.gz") || strings.HasSuffix(name, ".tgz")
}

// lister calls fn for every entry at and below prefix, ascending by path, from one state. Without values, only the paths count.
// A value is nil if it is damaged.
type lister func(ctx context.Context, prefix string, values bool, fn func(e *apiv1.Entry, value io.Reader) error) error

// unlisted is what a backup has below a prefix beside its list.
type unlisted struct {
	report  func() error // names the values that are left out, and fails unless that is to be expected
	deletes bool         // some values were deleted, or have expired
	lacks   bool         // it may have had values that the backup does not cover, or has left out
}

// listAgent lists what the agent shows. Unless a part is enough, it fails before the first entry if it would lack values.
func listAgent(env *cli.Env, o exportOptions) lister {
	return func(ctx context.Context, prefix string, values bool, fn func(*apiv1.Entry, io.Reader) error) error {
		request := &apiv1.ListRequest{Prefix: prefix, Values: values}
		if !values { // unlike a list of names, this one waits for newer versions that are on their way
			request.Details = new(uint32(0))
		}
		if !o.partial {
			request.Check = apiv1.Check_CHECK_ALL
		}
		judge := func(gaps *apiv1.Gaps) error { return judgeExport(ctx, env, request, gaps, o.covers) }
		_, err := env.Agent().CheckedEntries(ctx, request, judge, func(e *apiv1.Entry) error {
			if !values || !e.GetLarge() {
				return fn(e, bytes.NewReader(e.GetValue()))
			}
			// A lost chunk shows only when the download gets there, and a tar file or a pipe cannot take half a value back.
			err := download(ctx, env, e, func(r io.Reader) error {
				_, err := io.Copy(io.Discard, r)
				return err
			})
			if api.CodeOf(err) == api.CodeCorrupt {
				return fn(e, nil)
			}
			if err != nil {
				return err
			}
			return download(ctx, env, e, func(r io.Reader) error { return fn(e, r) })
		})
		return err
	}
}

// download calls read with the content of a large value.
func download(ctx context.Context, env *cli.Env, e *apiv1.Entry, read func(io.Reader) error) error {
	_, r, err := env.Agent().Download(ctx, e.GetPath(), e.GetVersion())
	if err != nil {
		return err
	}
	defer r.Close() //nolint:errcheck // read only
	return read(r)
}

func runExport(ctx context.Context, env *cli.Env, args []string, o exportOptions) error {
	prefix, dest := args[0], args[1]
	if o.backup == "" {
		return export(ctx, env, prefix, dest, o)
	}
	// The backup is unpacked into a temporary directory, with all its secrets.
	err := interrupt.Guard(ctx, func(ctx context.Context) error { return export(ctx, env, prefix, dest, o) })
	if dest == "-" && errors.Is(err, syscall.EPIPE) {
		interrupt.Exit(syscall.SIGPIPE) // as any other command before `| head`
	}
	return err
}

func export(ctx context.Context, env *cli.Env, prefix, dest string, o exportOptions) error {
	if err := cli.CheckOrder("export", prefix, dest); err != nil {
		return err
	}
	if o.backup == "" {
		env.Ignored("it decrypts the file of --backup", "identity")
	}
	prefix, err := env.CleanPrefix(prefix)
	if err != nil {
		return err
	}
	o.covers, err = cleanCovers(prefix, o.covers)
	if err != nil {
		return err
	}
	list, rest := listAgent(env, o), unlisted{report: func() error { return nil }}
	if o.backup != "" {
		var done func()
		list, done, err = listBackup(env, o, prefix, &rest)
		if err != nil {
			return err
		}
		defer done()
	}
	as := cmp.Or(o.format, exportFormat(dest))
	var above map[string]bool
	total := 0 // unknown
	_, missing := os.Lstat(dest)
	if o.format == "" && strings.HasSuffix(dest, ".env") && missing != nil {
		env.Warn("%s becomes a directory; for a file of variables, add --format env", dest)
	}
	if as != formatJSON && as != formatEnv {
		above, total, err = directories(ctx, list, prefix)
		if err != nil {
			return err
		}
		if total == 0 { // before a directory is made
			if err := checkExported(ctx, env, o, prefix, rest); err != nil {
				return err
			}
		}
		if total == 1 && prefix != "/" && !above[prefix] {
			hint := fmt.Sprintf("`syncagent get %s > FILE` writes it to a file", shell.Quote(prefix))
			if o.backup != "" { // get would read the present value
				hint = fmt.Sprintf("export %s, which contains it", shell.Quote(path.Dir(prefix)))
			}
			return cli.Usagef("%s is one value, not a prefix", prefix).WithHint("%s", hint)
		}
	}
	out, err := openExport(env, dest, as)
	if err != nil {
		return err
	}
	if out.file != nil && out.file.IsTemporary() {
		interrupt.Temporary(ctx, out.file.Name())
	}
	var bar *cli.Progress
	if dest != "-" {
		bar = env.NewProgress("exporting", "paths")
		bar.Set(0, total)
	}
	written, left, registered, secret := 0, 0, 0, false
	var faulty error // of the destination, not of the agent
	err = list(ctx, prefix, true, func(e *apiv1.Entry, value io.Reader) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		bar.Step()
		if e.GetRegistration() { // an import could not tell it from an ordinary value
			registered++
			return nil
		}
		name := record.Relative(prefix, e.GetPath())
		in := &ioerr.Reader{From: value}
		var err error
		switch {
		case name == "":
			err = convert.UnfitError("it is the prefix itself")
		case value == nil:
			err = convert.UnfitError("it is damaged on this host")
		case above[e.GetPath()]:
			err = convert.UnfitError("there are paths below it")
		default:
			err = out.Write(name, e, in)
		}
		if why, unfit := errors.AsType[convert.UnfitError](err); unfit {
			left++
			bar.Clear()
			warnLeftOut(env, e.GetPath(), string(why))
			return nil
		}
		written++
		secret = secret || filemode.Private(e.GetMode())
		if in.Failed == nil {
			faulty = err
		}
		return err
	})
	bar.End()
	if err == nil && above == nil && written+left+registered == 0 {
		err = checkExported(ctx, env, o, prefix, rest)
	}
	if err != nil && faulty == nil {
		_ = out.finish(err) // the agent's error is the one that counts
		return err
	}
	if faulty == nil {
		faulty = out.Close()
	}
	if faulty == nil && written == 0 && out.file != nil && out.file.Erases() {
		const nothingElse = "left out %s, and nothing else is there, so %s stays as it is"
		switch {
		case left > 0:
			err = api.Errorf("partly", nothingElse, api.Counted(left, "path"), dest)
		case registered > 0:
			err = api.Errorf("partly", nothingElse, api.Counted(registered, "registration"), dest).
				WithHint("`syncagent ls %s --values` lists registrations; for an empty export, remove %s first", shell.Quote(prefix), shell.Quote(dest))
		case !rest.deletes:
			err = checkEmptyExport(ctx, env, o, prefix, dest)
		}
		if err != nil {
			_ = out.finish(err) // it removes the new file
			return err
		}
	}
	if out.file != nil {
		out.file.KeepAccess(secret)
	}
	err = out.finish(faulty)
	if err != nil {
		return api.Errorf("file", "write %s: %w", dest, ioerr.Reason(err))
	}
	incomplete := rest.report()
	batch.NoteRegistrations(env, registered)
	if dest != "-" {
		env.Note("%d exported", written)
	}
	if left > 0 {
		return api.Errorf("partly", "left out %s", api.Counted(left, "path")).WithHint("the reasons are listed above")
	}
	return incomplete
}

func warnLeftOut(env *cli.Env, path, why string) {
	fmt.Fprintf(env.Stderr, "syncagent: left out %s: %s\n", path, why)
}

// directories returns the paths that have others below them, and the number of all paths.
func directories(ctx context.Context, list lister, prefix string) (above map[string]bool, total int, err error) {
	above = map[string]bool{}
	err = list(ctx, prefix, false, func(e *apiv1.Entry, _ io.Reader) error {
		total++
		for p := path.Dir(e.GetPath()); p != "/" && !above[p]; p = path.Dir(p) {
			above[p] = true
		}
		return nil
	})
	return above, total, err
}

// destination is where an export writes.
type destination struct {
	convert.Writer
	finish func(error) error // gives a file its name, if it is complete; a directory keeps what was written
	file   *userfile.File    // nil for a directory or standard output
}

// openExport opens a destination.
func openExport(env *cli.Env, dest, as string) (destination, error) {
	to := io.Writer(env.Stdout)
	out := destination{finish: func(err error) error { return err }}
	switch as {
	case formatDir:
		root, err := emptyDir(dest)
		if err != nil {
			return out, err
		}
		return destination{Writer: convert.ToDir(root), finish: func(err error) error { return errors.Join(err, root.Close()) }}, nil
	case formatTar, formatJSON, formatEnv:
	default:
		return out, cli.Usagef("format %q: want dir, tar, json or env", as)
	}
	if dest != "-" {
		f, err := userfile.Create(dest, 0o600)
		if err != nil {
			return out, cli.CreateFailure("destination", dest, err)
		}
		to, out.finish, out.file = f, f.Finish, f
	}
	switch as {
	case formatTar:
		out.Writer = convert.ToTar(to, zipped(dest))
	case formatEnv:
		out.Writer = convert.ToEnv(to)
	default:
		out.Writer = convert.ToLines(to)
	}
	return out, nil
}

// emptyDir opens a directory that is new or empty.
func emptyDir(name string) (*os.Root, error) {
	if err := os.MkdirAll(name, 0o700); err != nil {
		return nil, cli.CreateFailure("destination", name, err)
	}
	root, err := os.OpenRoot(name)
	if err != nil {
		return nil, cli.CreateFailure("destination", name, err)
	}
	entries, err := fs.ReadDir(root.FS(), ".")
	if err == nil && len(entries) > 0 {
		err = cli.Usagef("%s is not empty", name).WithHint("to update an existing directory, use `syncagent mirror --once`")
	}
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return root, nil
}

const narrowExport = "for a narrow export, name what it must have with --covers PREFIX"

// judgeExport fails an export that would lack values. With covers, it accepts paths outside of them that the policy hides.
func judgeExport(ctx context.Context, env *cli.Env, r *apiv1.ListRequest, gaps *apiv1.Gaps, covers []string) error {
	prefix := r.GetPrefix()
	if e := api.ErrorOf(api.AwaitedError(prefix, gaps, true)); e != nil {
		return e.WithHint("%s\n--partial exports what is here", e.Hint)
	}
	hidden := api.ErrorOf(api.HiddenError(prefix, gaps))
	if hidden != nil && (len(covers) == 0 || slices.Contains(covers, prefix)) {
		return api.Errorf(hidden.Code, "the export would be incomplete: %w", hidden).WithHint("%s\n%s", hidden.Hint, narrowExport)
	}
	if hidden != nil {
		if err := checkReadable(ctx, env, covers); err != nil {
			return err
		}
	}
	if r.GetValues() { // an export may list the names first
		warnLost(env, "the export", gaps.GetLost())
	}
	return nil
}

// checkReadable returns an error if the policy hides paths at or below one of the prefixes.
func checkReadable(ctx context.Context, env *cli.Env, prefixes []string) error {
	for _, prefix := range prefixes {
		request := &apiv1.ListRequest{Prefix: prefix, Names: true, Check: apiv1.Check_CHECK_ALL, NoEntries: true}
		judge := func(gaps *apiv1.Gaps) error { return cmp.Or(api.HiddenError(prefix, gaps), errReadable) }
		_, err := env.Agent().CheckedEntries(ctx, request, judge, func(*apiv1.Entry) error { return errReadable })
		if !errors.Is(err, errReadable) {
			return err
		}
	}
	return nil
}

var errReadable = errors.New("the prefix is readable")

// warnLost warns if an export or a backup does without versions that were given up.
func warnLost(env *cli.Env, what string, paths int64) {
	if paths == 0 {
		return
	}
	env.Warn("%s lacks the newest version of %s: no host has sent it, and its author is retired", what, api.Counted(paths, "path"))
	env.Hint(`see "No host has a value" in /usr/share/doc/syncagent/docs/recovery.md`)
}

// checkExported follows a list without values. It fails if the prefix never had a version, and so is probably mistyped.
func checkExported(ctx context.Context, env *cli.Env, o exportOptions, prefix string, rest unlisted) error {
	switch {
	case o.backup == "":
		return batch.Unchanged(batch.CheckPrefix(ctx, env.Agent(), prefix))
	case prefix == "/", rest.deletes, rest.lacks:
		return nil
	}
	return api.Errorf(api.CodeNotFound, "the backup has nothing below %s, not even a deleted value; nothing was changed", prefix).
		WithHint("check the prefix; an export of / has all that is in the backup")
}

var errHadValue = errors.New("the prefix had a value")

// checkEmptyExport returns an error unless the values below a prefix are known to be deleted. Otherwise the host may be the wrong one,
// and its export must not replace a file that has content.
func checkEmptyExport(ctx context.Context, env *cli.Env, o exportOptions, prefix, dest string) error {
	if o.backup == "" {
		_, err := env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Deleted: true}, func(e *apiv1.Entry) error {
			if e.GetPath() == prefix {
				return nil
			}
			return errHadValue
		})
		if errors.Is(err, errHadValue) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return api.Errorf(api.CodeNotFound, "nothing below %s, so %s stays as it is", prefix, dest).
		WithHint("check the prefix with `syncagent ls`; if it is right, remove %s first", shell.Quote(dest))
}
