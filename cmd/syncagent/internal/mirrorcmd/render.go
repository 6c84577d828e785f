package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/foreignconfig"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/internal/filemode"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
)

// renderOptions are the options of render.
type renderOptions struct {
	fileFlags
	template       config.TemplateConfig
	dryRun, follow bool
	fromConfig     string
	preview        valuediff.Options
}

// Render returns the command `syncagent render`.
func Render(env *cli.Env) *cobra.Command {
	f := renderOptions{template: config.TemplateConfig{Prefix: "/", Functions: string(template.Consul), LeftDelim: "{{", RightDelim: "}}"}}
	f.template.Timeout = config.Duration(trigger.DefaultTimeout)
	cmd := &cobra.Command{
		Use:        "render TEMPLATE [FILE]",
		SuggestFor: []string{"template"},
		Short:      "Make a file from a template and values",
		Long: `Render a template from values of the store, and print the text or write it to FILE. The syntax is
that of Go's text/template, with the functions of consul-template or confd.`,
		Example: `  # Print the text
  syncagent render app.tmpl

  # See what would change in a file
  syncagent render app.tmpl /etc/app.conf --dry-run

  # Keep the file up to date from now on, as a systemd service
  syncagent render /etc/syncagent/upstream.tmpl /etc/nginx/upstream.conf --service upstream --on-change 'systemctl reload nginx'

  # Convert a configuration of consul-template
  syncagent render --from-config consul-template.hcl`,
		Args: f.orAsService(func(cmd *cobra.Command, words []string) error {
			if f.fromConfig != "" {
				return cli.Args(0)(cmd, words)
			}
			return cli.Args(2, "TEMPLATE")(cmd, words)
		}),
		RunE: cli.RunWith(env, runRender, &f),
	}
	fl := cmd.Flags()
	fl.BoolVarP(&f.dryRun, "dry-run", "n", false, "print what would change in FILE, but change nothing")
	f.preview.AddRevealFlag(cmd)
	fl.BoolVar(&f.follow, "follow", false, "render FILE again whenever a value changes, until interrupted")
	cmd.MarkFlagsMutuallyExclusive("follow", "dry-run")
	fl.StringVar(&f.fromConfig, "from-config", "", "convert `FILE`, a configuration of consul-template or confd, or a directory of them, to the templates section of syncagent.yaml")
	f.add(env, cmd, &f.template)
	return cmd
}

func runRender(ctx context.Context, env *cli.Env, args []string, f renderOptions) (err error) {
	if f.stored {
		args, err = f.load(env, &f.template)
	}
	if err != nil {
		return err
	}
	if f.fromConfig != "" {
		env.IgnoredExcept("--from-config only converts", "from-config")
		return printPeerTemplates(env, f.fromConfig)
	}
	if !f.dryRun && env.Given("reveal") {
		return cli.Usagef("--reveal needs --dry-run") // the user expects a preview, and the command would write
	}
	if len(args) == 1 && (f.follow || f.service != "") {
		return cli.Usagef("--follow and --service need FILE")
	}
	if len(args) == 1 {
		return renderInto(ctx, env, args[0], "", f)
	}
	if f.follow && f.service == "" {
		env.BecomeService(ctx)
	}
	return render(ctx, env, args[0], args[1], f)
}

// templateFrom checks and returns the settings of a template, and the store that it is rendered from. It does not look at the disk.
func templateFrom(env *cli.Env, from, file string, f renderOptions) (t *config.TemplateConfig, store mirrors.Source, err error) {
	t = &f.template
	t.Prefix, err = env.CleanPrefix(t.Prefix)
	if err != nil {
		return nil, store, err
	}
	if err := checkSettings(env, t); err != nil {
		return nil, store, err
	}
	if err := checkOwnAgent(env, &t.ChangeConfig, f.follow || f.service != "" || f.dryRun); err != nil {
		return nil, store, err
	}
	if t.FromStore {
		from, err = env.CleanPrefix(from)
		if err != nil {
			return nil, store, err
		}
	}
	t.Source, t.Destination = from, file
	store.Client, err = env.DialForFiles()
	if err != nil {
		return nil, store, err
	}
	mirrors.ForFiles(store.Client)
	store.Prefix = t.Prefix
	return t, store, nil
}

// checkSource refuses a template whose file does not exist.
func checkSource(t *config.TemplateConfig) error {
	if t.FromStore {
		return nil
	}
	if _, err := os.Stat(t.Source); errors.Is(err, fs.ErrNotExist) {
		return api.Errorf("bad_template", "read %s: no such file or directory", t.Source).
			WithHint("for a template that is a value of the store, add --from-store")
	}
	return nil
}

// printPeerTemplates prints the configuration of another program as that of the agent.
func printPeerTemplates(env *cli.Env, file string) error {
	text, err := foreignconfig.Templates(file)
	if _, unread := errors.AsType[*fs.PathError](err); unread {
		return cli.ReadFailure("file", file, err)
	}
	if err != nil {
		return api.Errorf("bad_config", "%w", err)
	}
	_, err = fmt.Fprint(env.Stdout, text)
	return err
}

// renderInto writes the text into a device or pipe, or without a file to standard output.
func renderInto(ctx context.Context, env *cli.Env, from, file string, f renderOptions) error {
	if f.follow {
		return cli.Usagef("--follow needs a regular file, which %s is not", file)
	}
	env.IgnoredExcept("the text does not go into a regular file", "from-store", "prefix", "keys", "functions", "left-delimiter", "right-delimiter", "dry-run", "reveal")
	f.template.ChangeConfig = config.ChangeConfig{Timeout: config.Duration(trigger.DefaultTimeout)} // ignored flags cannot be wrong
	f.template.FileMode = 0
	t, store, err := templateFrom(env, from, cmp.Or(file, "/stdout"), f)
	if err == nil {
		err = newHostName(ctx, store.Client, &f.fileFlags).template(t, &store)
	}
	if err == nil {
		err = checkSource(t)
	}
	if err != nil {
		return err
	}
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	if err := checkRendering(ctx, env, t, store); err != nil {
		return err
	}
	source := mirrors.TemplateSource(t, t.Destination, store)
	text, mode, err := source.RenderWithMode(ctx)
	if err != nil {
		return renderFailure(err, f)
	}
	if f.dryRun && !f.preview.Reveal && filemode.KeepsOthersOut(fs.FileMode(mode)) {
		env.Warn("the text is private, because %s (--reveal shows it)", source.PrivateCause())
		return nil
	}
	if file == "" {
		_, err = env.Stdout.Write(text)
		return cmp.Or(err, emptyListFailure(source))
	}
	device, err := safepath.OpenDevice(file)
	if err == nil {
		_, err = device.Write(text)
		err = errors.Join(err, device.Close())
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", file, ioerr.Reason(err))
	}
	return emptyListFailure(source)
}

// emptyListHint is the advice for a safe list without a value.
const emptyListHint = "start a backend that registers there, as /usr/share/doc/syncagent/docs/backends.md shows; if the list may be empty, use ls or tree"

// emptyListFailure stands in for the alarm of a template that follows: the text is there, but a safe list has no value.
func emptyListFailure(source *template.Source) error {
	lists := source.EmptyLists()
	if len(lists) == 0 {
		return nil
	}
	return api.Errorf("partly", "%s", mirrors.DescribeEmptyLists(lists)).WithHint(emptyListHint)
}

func render(ctx context.Context, env *cli.Env, from, file string, f renderOptions) error {
	file, err := filepath.Abs(file)
	if err != nil {
		return cli.ReadFailure("file", file, err)
	}
	if f.follow && f.service == "" {
		return env.WhileOnNetwork(ctx, func(ctx context.Context) error { return followTemplate(ctx, env, from, file, f, nil) })
	}
	if isSpecial(file) && !f.dryRun {
		return renderInto(ctx, env, from, file, f)
	}
	t, store, err := templateFrom(env, from, file, f)
	if err != nil {
		return err
	}
	host := newHostName(ctx, store.Client, &f.fileFlags)
	if err := host.template(t, &store); err != nil && f.service == "" { // a service waits for a name
		return err
	}
	m, err := openTemplate(env, *t, store, f)
	if err != nil {
		return err
	}
	if f.service != "" || f.dryRun {
		warnOfVariables(ctx, env, m.Template(), f.service)
	}
	if f.service != "" {
		target := claim{path: m.Template().Path()}
		target.fault = func() error { return cmp.Or(m.Template().CheckSyntax(ctx), checkWritable(m)) }
		target.lacksValues, err = tryTemplate(ctx, env, t, store, target.path)
		if err != nil {
			return err
		}
		if !selfpath.In(file) { // else the service keeps it, and follows the name
			file = m.Template().Path()
		}
		if !t.FromStore {
			from, err = filepath.Abs(from)
			if err != nil {
				return cli.ReadFailure("template", from, err)
			}
		}
		return startService(env, f.fileFlags, t, host, from, file, target)
	}
	file = m.Template().Path()
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	if err := checkRendering(ctx, env, t, store); err != nil {
		return err
	}
	text, mode, err := m.Template().RenderWithMode(ctx)
	if errors.Is(err, template.ErrOpened) && !f.dryRun && m.Once(ctx) == nil { // only the mirror's journal tells a chmod that it has to undo
		return nil
	}
	if err != nil {
		return renderFailure(err, f)
	}
	if f.dryRun {
		if !f.preview.Reveal && filemode.KeepsOthersOut(fs.FileMode(mode)) {
			env.Note("the text is private, because %s", m.Template().PrivateCause())
		}
		chosen := fs.FileMode(t.FileMode)
		hidden := filemode.KeepsOthersOut(fs.FileMode(mode)) || filemode.Private(chosen)
		return cmp.Or(previewRendering(env, file, text, hidden, f.preview.Reveal), emptyListFailure(m.Template()))
	}
	err = m.Once(ctx)
	if problems := m.Status().Problems; len(problems) > 0 && errors.Is(err, mirror.ErrIncomplete) { // it has but one file
		return api.Errorf("partly", "%s: %s", problems[0].Path, strings.TrimSuffix(problems[0].Reason+": "+m.Status().LastOutput, ": "))
	}
	if errors.Is(err, mirror.ErrBusy) {
		return api.Errorf(api.CodeInUse, "the agent or another process keeps %s up to date", file).
			WithHint("`syncagent status` shows its template; --dry-run shows what this one would change")
	}
	return cmp.Or(mirrorFailure(err), emptyListFailure(m.Template()))
}

// isSpecial reports whether a file is a device, a pipe or a socket.
func isSpecial(file string) bool {
	info, err := os.Stat(file)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// isSameFile reports whether two names lead to one file.
func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// openTemplate is newTemplate for the file behind the destination, if the files of this host allow it.
func openTemplate(env *cli.Env, t config.TemplateConfig, store mirrors.Source, f renderOptions) (*mirrors.Mirror, error) {
	file, err := template.Behind(t.Destination)
	if err != nil {
		return nil, api.Errorf("usage", "%w", err)
	}
	if err := checkSource(&t); err != nil {
		return nil, err
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return nil, cli.Usagef("%s is a directory: name the file in it", file)
	}
	follows := f.follow || f.service != "" // a single run may fill a template in place
	if follows && !t.FromStore && isSameFile(t.Source, file) {
		return nil, cli.Usagef("%s is the template, which the first text would overwrite", t.Destination).
			WithHint("keep the template in a file of its own")
	}
	if err := checkPlace(env, file); err != nil {
		return nil, err
	}
	t.Destination = file
	return newTemplate(env, &t, store, f)
}

// newTemplate makes what keeps the file of a template. It does not look at the disk.
func newTemplate(env *cli.Env, t *config.TemplateConfig, store mirrors.Source, f renderOptions) (*mirrors.Mirror, error) {
	s, err := newSetup(env, &f.fileFlags)
	if err != nil {
		return nil, err
	}
	s.Once = !f.follow
	if s.Once {
		s.WarnOnce = wavesWarner(env, t.Destination)
	}
	m, err := mirrors.NewTemplate(t, t.Destination, store, s)
	if err != nil {
		return nil, api.Errorf("usage", "%w", err)
	}
	return m, nil
}

// renderFailure turns the reason why there is no text into one with an exit code.
func renderFailure(err error, f renderOptions) error {
	fallback := "keyOrDefault KEY VALUE"
	if f.template.Functions == string(template.Confd) {
		fallback = "getv KEY VALUE"
	}
	if missing, ok := errors.AsType[*template.MissingError](err); ok {
		if strings.HasSuffix(missing.Paths[0], "/") {
			return api.Errorf(api.CodeNotFound, "%w", err).WithHint(emptyListHint)
		}
		return api.Errorf(api.CodeNotFound, "%w", err).
			WithHint("put it there: syncagent put %s VALUE; or use %s in the template", shell.Quote(missing.Paths[0]), fallback)
	}
	if errors.Is(err, template.ErrMode) {
		return api.Errorf(api.CodePrecondition, "%w", err)
	}
	if api.ErrorOf(err).Code != api.CodeInternal || errors.Is(err, context.Canceled) {
		return err
	}
	return api.Errorf("bad_template", "%w", err)
}
