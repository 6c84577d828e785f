package datacmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/convert"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
	"syncagent/internal/text/shell"
)

// importFormats are those of --format.
var importFormats = append([]string{formatDir}, convert.Names()...)

type importOptions struct {
	importer.Options
	write        writer.Options
	preview      valuediff.Options
	push         Push
	watch        bool
	trustPipe    bool
	format, mode string
}

// Push writes all changes in a directory to the store until ctx ends.
type Push func(ctx context.Context, env *cli.Env, prefix, dir string, include, exclude []string) error

// Import returns the command `syncagent import`. It calls push for --watch, which a client refuses.
func Import(env *cli.Env, push Push) *cobra.Command {
	o := importOptions{push: push}
	cmd := &cobra.Command{
		Use:        "import FILE|DIR|- PREFIX",
		SuggestFor: []string{"upload", "load", "publish"},
		Short:      "Import a directory, a tar file or the export of another store",
		Long: `Store the files of a directory: DIR/a/b becomes PREFIX/a/b. Only changed files are written.
FILE or "-" is a tar file, or an export of syncagent, Consul, etcd, Kubernetes or Vault.`,
		Example: `  # See what a deploy would change
  syncagent import ./conf /conf --delete --diff

  # Deploy it, and wait until all hosts have reloaded
  syncagent import ./conf /conf --delete --wait all

  # Publish a certificate of certbot, whose files are links
  syncagent import /etc/letsencrypt/live/www /certs/web --follow-links

  # Take over the keys of Consul
  consul kv export app/ | syncagent import - /`,
		Args: func(cmd *cobra.Command, words []string) error {
			if len(words) > 2 {
				return cli.Usagef("import reads one directory or file, not %d", len(words)-1).
					WithHint("to import several files, name the directory that they are in: syncagent import DIR PREFIX")
			}
			return cli.Args(2, "FILE|DIR|-", "PREFIX")(cmd, words)
		},
		RunE: cli.RunWith(env, runImport, &o),
	}
	cmd.Flags().BoolVar(&o.Delete, "delete", false, "also delete the paths below PREFIX that are not in DIR")
	cmd.Flags().BoolVarP(&o.Yes, "yes", "y", false, "with --delete, continue even if DIR is empty or seems to be at the wrong depth")
	cmd.Flags().BoolVar(&o.trustPipe, "trust-pipe", false, "with --delete, accept a pipe whose format has no end marker, such as JSON lines")
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "print what would be written and deleted, but change nothing")
	o.preview.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.watch, "watch", false, "continue, and follow all changes in DIR")
	cmd.Flags().BoolVar(&o.FollowLinks, "follow-links", false, "follow symbolic links in DIR, even to files outside of it")
	cmd.Flags().StringArrayVar(&o.Include, "include", nil, "import only what matches `PATTERN`; may be repeated")
	cmd.Flags().StringArrayVar(&o.Exclude, "exclude", nil, "leave out what matches `PATTERN`; may be repeated")
	cmd.Flags().StringVar(&o.format, "format", "", "`FORMAT` of the input: "+oneOf(importFormats)+" (default: detected)")
	cmd.Flags().StringVar(&o.mode, "mode", "", "give all values the permission bits `MODE`, such as 0600; keep ignores the modes of the files; default removes the stored mode")
	writer.AddMakePrivateFlag(cmd, &o.ModeFlags)
	env.CompleteFlag(cmd, "format", cobra.FixedCompletions(importFormats, cobra.ShellCompDirectiveNoFileComp))
	o.write.AddWaitFlags(env, cmd)
	cmd.MarkFlagsMutuallyExclusive("watch", "dry-run")
	cmd.MarkFlagsMutuallyExclusive("watch", "diff")
	cmd.MarkFlagsMutuallyExclusive("watch", "follow-links")
	cmd.MarkFlagsMutuallyExclusive("watch", "mode")
	o.write.AddKeyFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("watch", "key") // later changes in DIR are written as the agent
	cli.GroupFlags(cmd, "the input", "follow-links", "include", "exclude", "format", "trust-pipe")
	return cmd
}

func runImport(ctx context.Context, env *cli.Env, args []string, o importOptions) error {
	mode, err := writer.ParseMode("--mode", o.mode)
	if err := cmp.Or(o.preview.Check(env), err); err != nil {
		return err
	}
	o.Mode, o.Keep = mode, o.mode == writer.KeepMode
	if !o.Delete {
		env.Ignored("only --delete needs to know that the input is complete", "trust-pipe")
	}
	o.Differ = o.preview.Differ(env)
	o.DryRun = o.DryRun || o.preview.Diff
	w, err := writer.New(ctx, env, o.write)
	if err != nil {
		return err
	}
	source, prefix := args[0], args[1]
	if _, err := os.Stat(prefix); err == nil && prefix[0] != '/' && strings.HasPrefix(source, "/") {
		return api.Errorf(api.CodeBadPath, "bad path %q: it must begin with /", prefix).
			WithHint("the directory comes first: syncagent import %s %s", shell.Quote(prefix), shell.Quote(source))
	}
	prefix, err = record.CleanPrefix(prefix)
	if err != nil {
		return err
	}
	if o.format != "" && !slices.Contains(importFormats, o.format) {
		return cli.Usagef("--format %q: want %s", o.format, oneOf(importFormats))
	}
	in, err := openImport(env, source, &o)
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // read only
	i, err := w.NewImporter(prefix, o.Options, source)
	if err != nil {
		return err
	}
	defer i.Close()
	copied := i.Copy(ctx, in)
	if copied == nil && !o.watch { // with --watch, the files may come later
		copied = i.CheckIncluded(ctx, in)
	}
	if errors.Is(copied, convert.ErrInput) {
		copied = cmp.Or(ctx.Err(), error(badImport(api.ErrorOf(copied), source, prefix, o.format))) // an input that was interrupted is not invalid
	}
	err = i.Finish(copied)
	if copied != nil {
		err = w.Failure(err, "wrote")
	}
	if o.DryRun {
		err = cli.NeedsRead(err, prefix)
	}
	if copied != nil {
		return err
	}
	if late := w.AwaitImport(ctx, i); late != nil {
		return late
	}
	if err == nil {
		w.NoteResult()
	}
	if !o.watch {
		return err
	}
	if i.LeftOutUnfetched() { // the mirror of --watch would publish the pointers
		env.Note("not watching %s, because files from git are missing", source)
		return err
	}
	return o.push(ctx, env, prefix, source, o.Include, slices.Concat(i.Exclude, i.CopyPatterns()))
}

func openImport(env *cli.Env, name string, o *importOptions) (in importer.Input, err error) {
	dir := false
	if name != "-" {
		info, err := os.Stat(name)
		if err != nil {
			return in, noInput(name, err)
		}
		dir = info.IsDir()
	}
	if err := o.checkInput(name, dir); err != nil {
		return in, err
	}
	if dir {
		files, err := convert.OpenDir(name, o.FollowLinks)
		if err != nil {
			return in, cli.ReadFailure("directory", name, err)
		}
		if o.Delete {
			o.Git = &git.Checkouts{}
			files = files.InCheckout(o.Git)
		}
		return importer.Directory(files, o.DryRun), nil
	}
	return openStream(env, name, o)
}

// closedTo returns the convert.Value.FromPrivate for the values of an input that is no directory.
func closedTo(name string) filemode.Closed {
	stat := os.Stdin.Stat
	if name != "-" {
		stat = func() (os.FileInfo, error) { return os.Stat(name) }
	}
	info, err := stat()
	if err != nil || !info.Mode().IsRegular() || !filemode.KeepsOthersOut(info.Mode()) {
		return 0
	}
	if file, ok := info.Sys().(*syscall.Stat_t); ok && file.Nlink == 0 { // the temporary file of a shell's here-document
		return 0
	}
	return filemode.OwnerOnly &^ filemode.Closed(info.Mode()&0o040)
}

// inPrivateDir reports whether the input is an env or YAML file in a directory that other users cannot enter.
func (o *importOptions) inPrivateDir(name string) bool {
	if o.format != "env" && o.format != "yaml" {
		return false
	}
	info, err := os.Stat(filepath.Dir(name))
	return name != "-" && userfile.IsRegular(name) && err == nil && info.Mode()&0o001 == 0
}

// checkInput returns an error if the flags do not suit the input.
func (o *importOptions) checkInput(name string, dir bool) error {
	switch {
	case o.format != "" && name != "-" && dir != (o.format == formatDir):
		return cli.Usagef("%s does not have the format %s", name, o.format)
	case o.watch && cli.ClientOnly:
		return cli.NeedsLinux("--watch")
	case o.watch && !dir:
		return cli.Usagef("--watch needs a directory, not %s", name)
	case o.FollowLinks && !dir:
		return cli.Usagef("--follow-links needs a directory, not %s", name).WithHint("for an archive, tar -h stores what links lead to")
	}
	return nil
}

// noInput returns the error for an input that does not exist, and may be an address.
func noInput(name string, err error) error {
	switch bad := cli.Usagef("%s is an address, not a file", name); {
	case strings.HasPrefix(name, "git@"), strings.HasPrefix(name, "ssh://"), strings.Contains(name, "://") && strings.HasSuffix(name, ".git"):
		return bad.WithHint("clone it first: git clone %s DIR && syncagent import DIR PREFIX", shell.Quote(name))
	case strings.Contains(name, "://"):
		return bad.WithHint("download it first: curl -fsSL %s | syncagent import - PREFIX", shell.Quote(name))
	}
	return cli.ReadFailure("input", name, err)
}

// badImport returns the failure for an invalid input. It replaces the placeholders in the hint.
func badImport(bad *api.Error, file, prefix, format string) *api.Error {
	f := api.Errorf(bad.Code, "cannot read the input: %s", bad.Message).WithHint("%s", strings.ReplaceAll(bad.Hint, "FORMAT", cmp.Or(format, "yaml")))
	if file == "-" {
		return f
	}
	f.Message = file + ": " + f.Message
	at, quotedFile := shell.Quote(record.Join(prefix, filepath.Base(file))), shell.Quote(file)
	f.Hint = strings.NewReplacer("PATH @FILE", at+" @"+quotedFile, "FILE", quotedFile, "PREFIX", shell.Quote(prefix)).Replace(f.Hint)
	return f
}

// oneOf joins words for a sentence.
func oneOf(words []string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}
