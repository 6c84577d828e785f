package datacmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/crdtstore/record"
	"syncagent/internal/filter"
	"syncagent/internal/shell"
)

var importHelp = `Import the files of a directory: DIR/a/b becomes PREFIX/a/b. Files that have not changed are
not written again, unless their value would expire. A large import is split into atomic writes of
at most 1,000 files, and each file over 256 KiB is written separately.

Import also reads the output of these commands, plain or compressed with gzip, bzip2 or zstd. "-"
is standard input. The format is detected, or given with --format:

` + convert.Help() + `
File permissions are stored as the mode of the value, for example 0600 or 0755. Import ignores
0644 and 0664, which new files get by default, and 0666 and 0777, which file systems without
permissions report. The path then keeps its mode; if it has none, mirrors use their file_mode.
0775 counts as 0755. An archive from git only says which files are executable. A warning names
the paths whose mode becomes wider, and the public ones that become private. Values from Vault
and from kubectl's Secrets get 0600 if the path has no mode. --mode sets one mode for all values.

The permissions of a private directory, or of a private env or YAML file, are not stored. Import
warns about such values, and --diff hides their content. --mode 0600 keeps them private.

Special files, files over the agent's limits.value and names that cannot be paths are left out
and reported, and the exit code is 8. So are symbolic links in DIR without --follow-links.

--include and --exclude select files by patterns, as in syncagent mirror. Version control such
as .git and temporary files of common tools are left out unless --include names them or PREFIX
has them already. So are the copies in ..data and the dated directories of a Kubernetes Secret or
ConfigMap volume. Import such a volume as VOLUME/..data, or with --follow-links.

--delete also deletes the paths below PREFIX that are not in DIR. It keeps the paths of files
that could not be read or stored. It writes nothing if PREFIX has other paths that this host may
not read or has not received yet; exclude their directory to import the rest.

--delete refuses an input that looks like the stored tree at another depth, for example because
DIR is one level too high or PREFIX is too short. Nothing is deleted, and if the input is a
directory, nothing is written. -y overrides this. The check cannot catch every wrong directory,
so use "set -u" in scripts, and preview changes with --diff.

After --wait, the import compares PREFIX with the input again. If a path differs because of an
earlier write that the import had not seen, the exit code is 7: repeat the command. Later writes
only cause a warning.

If a tar file is truncated, its first files may be written (exit code 8), but nothing is deleted.
JSON lines have no end marker: input that stops after a line looks complete, and --delete removes
the remaining paths. The same happens if tar skips files that it cannot read. With --delete, write
such input to a file first, and import it only if the command that made it has succeeded.

If a path appears twice, the last value wins. An object in JSON lines can be up to 128 MiB, enough
for a value of 95 MiB; use a tar file for larger ones.

--diff prints the changes as "syncagent diff" does, and writes nothing. It fails if this host
cannot tell what one of the paths holds.

--watch continues after the import and follows all changes in DIR, like a mirror with
--mode push --preserve-mode. It keeps a marker file in DIR. The agent signs these writes, so
it cannot be used with --key.`

// importFormats are those of --format.
var importFormats = append([]string{formatDir}, convert.Names()...)

type importOptions struct {
	writer.Options
	writer.ImportOptions
	watch        bool
	format, mode string
}

// Import returns the command `syncagent import`.
func Import(env *cli.Env) *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:        "import FILE|DIR|- PREFIX",
		SuggestFor: []string{"upload", "load", "publish"},
		Short:      "Import a directory, a tar file or the export of another store",
		Long:       importHelp,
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
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "print what would be written and deleted, but change nothing")
	o.ImportOptions.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.watch, "watch", false, "continue, and follow all changes in DIR")
	cmd.Flags().BoolVar(&o.FollowLinks, "follow-links", false, "follow symbolic links in DIR, even to files outside of it")
	cmd.Flags().StringArrayVar(&o.Include, "include", nil, "import only what matches `PATTERN`; may be repeated")
	cmd.Flags().StringArrayVar(&o.Exclude, "exclude", nil, "leave out what matches `PATTERN`; may be repeated")
	cmd.Flags().StringVar(&o.format, "format", "", "`FORMAT` of the input: "+oneOf(importFormats)+" (default: detected)")
	cmd.Flags().StringVar(&o.mode, "mode", "", "give all values the permission bits `MODE`, such as 0600; default removes the stored mode")
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(importFormats, cobra.ShellCompDirectiveNoFileComp))
	o.AddWaitFlags(env, cmd)
	cmd.MarkFlagsMutuallyExclusive("watch", "dry-run")
	cmd.MarkFlagsMutuallyExclusive("watch", "diff")
	cmd.MarkFlagsMutuallyExclusive("watch", "follow-links")
	cmd.MarkFlagsMutuallyExclusive("watch", "mode")
	o.AddKeyFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("watch", "key") // later changes in DIR are written as the agent
	return cmd
}

func runImport(ctx context.Context, env *cli.Env, args []string, o importOptions) error {
	if err := cmp.Or(o.Check(env), o.parseMode()); err != nil {
		return err
	}
	w, err := writer.New(ctx, env, o.Options)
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
	i, err := writer.NewImporter(w, prefix, o.ImportOptions, source)
	if err != nil {
		return err
	}
	defer i.Close()
	copied := i.Copy(ctx, in)
	if errors.Is(copied, convert.ErrInput) {
		copied = cmp.Or(ctx.Err(), error(badImport(api.ErrorOf(copied), source, prefix))) // an input that was interrupted is not invalid
	}
	err = i.Finish(copied)
	if copied != nil {
		return err
	}
	if late := w.Await(ctx); late != nil {
		return late
	}
	if mixed := i.Verify(ctx); mixed != nil {
		return mixed
	}
	if !o.watch {
		return err
	}
	o.Exclude = append(o.Exclude, i.CopyPatterns()...)
	return watchImport(ctx, env, prefix, source, o.ImportOptions)
}

func openImport(env *cli.Env, name string, o *importOptions) (in writer.Input, err error) {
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
		return o.directory(files), nil
	}
	stream, err := env.Open("input", name)
	if err != nil {
		return in, err
	}
	kept := &keptStream{rest: stream}
	shelter := o.shelter(name)
	read := func(fn func(*convert.Value) error) error {
		return convert.Read(kept.reader(), o.format, func(v *convert.Value) error {
			v.Shelter = cmp.Or(v.Shelter, shelter)
			return fn(v)
		})
	}
	return writer.Input{Read: read, Keep: kept.keep, Close: stream.Close}, nil
}

// directory returns the input that has the files of a directory.
func (o *importOptions) directory(files convert.Dir) writer.Input {
	in := writer.Input{Read: files.Read, Names: files.Names, Count: files.Count, Close: files.Close}
	in.Within = func(f *filter.Filter) writer.Input { return o.directory(files.Within(f)) }
	if !o.DryRun && !o.Diff { // a mirror can wait only for a large file that was written before the files that name it
		in.Read = func(fn func(*convert.Value) error) error { return files.ReadLargeFirst(record.MaxInlineValue, fn) }
	}
	return in
}

// parseMode sets Mode from --mode.
func (o *importOptions) parseMode() error {
	if o.mode == "" {
		return nil
	}
	if o.mode == "default" {
		o.Mode = new(uint32(0))
		return nil
	}
	if err := api.CheckDecimalMode(o.mode); err != nil {
		return cli.Usagef("--mode %v", err)
	}
	bits, err := api.ParseMode(o.mode)
	if err != nil || bits == 0 {
		return cli.Usagef("--mode: want permission bits in octal such as 0600, at most 0777, or default")
	}
	o.Mode = new(uint32(bits))
	return nil
}

// shelter returns the convert.Value.Shelter of an env or YAML file. The mode of an archive or export says nothing about its values.
func (o *importOptions) shelter(name string) string {
	if o.format != "env" && o.format != "yaml" {
		return ""
	}
	if name == "-" {
		if info, err := os.Stdin.Stat(); err == nil && convert.IsPrivate(info.Mode()) {
			return "standard input"
		}
		return ""
	}
	if !userfile.IsRegular(name) { // a pipe in /dev/fd
		return ""
	}
	for _, at := range []string{name, filepath.Dir(name)} {
		if info, err := os.Stat(at); err == nil && convert.IsPrivate(info.Mode()) {
			return at
		}
	}
	return ""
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
func badImport(bad *api.Error, file, prefix string) *api.Error {
	f := api.Errorf(bad.Code, "cannot read the input: %s", bad.Message).WithHint("%s", bad.Hint)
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

// maxKeptStream is how much of a stream an import keeps in order to read it twice. It stays in memory, because it may have secrets.
const maxKeptStream = 256 << 20

// keptStream is a stream that can be read again from its beginning, after keep has succeeded.
type keptStream struct {
	kept []byte
	rest io.Reader
}

// keep reads ahead, and reports whether that has reached the end.
func (s *keptStream) keep() bool {
	var err error
	s.kept, err = io.ReadAll(io.LimitReader(s.rest, maxKeptStream+1))
	whole := err == nil && len(s.kept) <= maxKeptStream
	if whole {
		s.rest = nil
	}
	return whole
}

// reader returns the stream. It must not be called after keep has failed.
func (s *keptStream) reader() io.Reader {
	if s.rest == nil {
		return bytes.NewReader(s.kept)
	}
	return s.rest
}
