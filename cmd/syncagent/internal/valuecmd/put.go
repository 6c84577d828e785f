package valuecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/shell"
	"syncagent/internal/text/usertext"
)

type putOptions struct {
	writer.Options
	mode, ttl, ifVersion string
	ifAbsent, reload     bool
	modes                batch.ModeFlags
}

// Put returns the command `syncagent put`.
func Put(env *cli.Env) *cobra.Command {
	var o putOptions
	cmd := &cobra.Command{
		Use:        "put PATH VALUE|-|@FILE",
		SuggestFor: []string{"set", "write", "add"},
		Short:      "Write the value of a path",
		Long: `Write the value of a path. When put returns, the value is safe on this host's disk.

VALUE is the value itself, "-" for standard input, or "@FILE" for a file. Use one of the last two
for secrets: other users of the host can see the arguments of a process.`,
		Example: `  # Store a value
  syncagent put /conf/motd 'Maintenance on Friday'

  # Store a private key, and wait until all hosts have reloaded
  syncagent put /certs/web/tls.key @tls.key --mode 0600 --wait all

  # Store a value that expires
  date | syncagent put /hosts/web1/seen - --ttl 1h`,
		RunE: cli.RunWith(env, runPut, &o),
	}
	f := cmd.Flags()
	f.StringVar(&o.mode, "mode", "", "`MODE` of the file in mirrors, such as 0600; keep ignores the mode of FILE; default removes the stored mode")
	writer.AddMakePrivateFlag(cmd, &o.modes)
	f.StringVar(&o.ttl, "ttl", "", "expire after `D`, such as 90s, 12h or 30d")
	f.StringVar(&o.ifVersion, "if-version", "", "write only if the current version on this agent is `V`")
	f.BoolVar(&o.ifAbsent, "if-absent", false, "write only if the path does not exist on this agent")
	f.BoolVar(&o.reload, "reload", false, "have mirrors and templates run their commands even if their files stay the same")
	o.AddKeyFlag(cmd)
	o.AddWaitFlags(env, cmd)
	cmd.MarkFlagsMutuallyExclusive("if-version", "if-absent")
	cmd.MarkFlagsMutuallyExclusive("reload", "ttl")
	return cmd
}

func runPut(ctx context.Context, env *cli.Env, args []string, o putOptions) error {
	w, err := writer.New(ctx, env, o.Options)
	if err != nil {
		return err
	}
	path, value := args[0], args[1]
	if !strings.HasPrefix(path, "/") { // it may be the value, so it is not quoted
		f := api.Errorf(api.CodeBadPath, "bad path: it must begin with /")
		if record.CheckPath(value) == nil {
			return f.WithHint("the path comes first: syncagent put %s VALUE, or @FILE for the content of a file", shell.Quote(value))
		}
		return f.WithHint("the path comes first: syncagent put /certs/web/tls.key @tls.key")
	}
	if err := checkNewPath(path); err != nil {
		return err
	}
	if selfpath.In(path) {
		env.Warn("put takes %s literally: write the name that `syncagent hosts` shows for the host instead", selfpath.Word)
	}
	r := &apiv1.PutRequest{Path: path, IfAbsent: o.ifAbsent, Reload: o.reload}
	if err := setMode(r, o.mode); err != nil {
		return err
	}
	if err := setTTL(r, o.ttl); err != nil {
		return err
	}
	if err := checkFileName(env, path, value); err != nil {
		return err
	}
	small, large, mode, err := valueOf(env, value)
	if err != nil {
		return err
	}
	r.Value = small
	r.IfVersion, err = condition(ctx, env, path, o.ifVersion)
	if err != nil {
		return err
	}
	if file, ok := strings.CutPrefix(value, "@"); ok {
		if err := checkPrefix(ctx, env, path, file); err != nil {
			return err
		}
	}
	if r.Mode == nil && !r.GetDefaultMode() {
		o.modes.Keep = o.mode == writer.KeepMode
		if err := decideMode(ctx, env, w, r, putSource{value, mode, large}, o.modes); err != nil {
			return err
		}
	}
	done, err := w.Write(ctx, batch.PutOps(r), large)
	if err != nil {
		return err
	}
	printWrite(env, done, path+" written")
	if err := w.AwaitHosts(ctx); err != nil {
		return err
	}
	if o.reload {
		if err := w.CheckReload(ctx); err != nil {
			return err
		}
	}
	w.NoteResult()
	return nil
}

// checkNewPath refuses a path that looks like another one: a web page or chat left a space at its end, or something invisible.
func checkNewPath(path string) error {
	if err := record.CheckPath(path); err != nil {
		return err
	}
	last, _ := utf8.DecodeLastRuneInString(path)
	if _, invisible := usertext.Invisible(string(last)); invisible || last == ' ' {
		return api.Errorf(api.CodeBadPath, "bad path %q: it ends in a space or an invisible character, %U", path, last)
	}
	return nil
}

// checkPrefix asks a user who names a prefix for a file, as one does with cp. No mirror can write a file there.
func checkPrefix(ctx context.Context, env *cli.Env, at, file string) error {
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	first := ""
	_, err := env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: at, Names: true, Depth: 1}, func(e *apiv1.Entry) error {
		first = e.GetPath()
		return errFirst
	})
	if !errors.Is(err, errFirst) || first == at { // other errors are those of the put
		return nil
	}
	return env.WarnAndAsk(false, []string{fmt.Sprintf("%s has other paths below it, such as %s, so mirrors cannot write a file of this name", at, first)},
		fmt.Sprintf("`syncagent put %s @%s` stores the file below it", shell.Quote(record.Join(at, filepath.Base(file))), shell.Quote(file)), "store the file at "+at+" itself")
}

var errFirst = errors.New("the first entry is enough")

// checkFileName asks a user whose value is the name of a file, and who probably means its content.
func checkFileName(env *cli.Env, path, value string) error {
	info, _ := os.Stat(value)                                                                      // nil unless there is such a file
	if info == nil || !strings.ContainsAny(value, "./") || info.IsDir() && filepath.IsAbs(value) { // a directory such as /var/log is a usual value
		return nil
	}
	means := fmt.Sprintf("`syncagent put %s @%s` stores the content of the file", shell.Quote(path), shell.Quote(value))
	if info.IsDir() {
		means = fmt.Sprintf("`syncagent import %s %s` stores the files of the directory", shell.Quote(value), shell.Quote(path))
	}
	return env.WarnAndAsk(false, []string{"the value is the name of a file"}, means, "store the name itself as the value")
}
