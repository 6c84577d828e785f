package mirrorcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/systemd"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/pause"
	"syncagent/internal/shell"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// A service is `syncagent mirror` or `syncagent render --follow` in a unit of systemd, as root. The unit takes the arguments and
// flags from a file of variables. --service writes that file, and so may people.
type service struct {
	kind, name string // of syncagent-KIND@NAME: mirror or render, and what its user chose
	from, to   string // the arguments
}

// These directories are fixed in the units. Tests change them.
var (
	serviceFiles = "/etc/syncagent"            // has the settings
	serviceState = "/var/lib/syncagent-mirror" // has the state of each mirror
)

// serviceArguments are the variables for the arguments, by kind.
var serviceArguments = map[string][2]string{"mirror": {"PREFIX", "DIR"}, "render": {"TEMPLATE", "FILE"}}

func (s *service) unit() string { return "syncagent-" + s.kind + "@" + s.name }

func (s *service) file() string { return filepath.Join(serviceFiles, s.kind+"-"+s.name+".env") }

var (
	serviceName = regexp.MustCompile(`^[\w.][\w.-]{0,99}$`)
	// hiddenDirs are the directories that the units hide from their commands, or have of their own.
	hiddenDirs = regexp.MustCompile(`^/(home|root|run/user|tmp|var/tmp)(/|$)`)
	// refused are characters for which systemd leaves out a variable.
	refused = regexp.MustCompile(`[^\P{C}\t\n]|\x{FFFD}`)
	// special are the characters with a meaning between double quotation marks, for systemd as for shells.
	special = regexp.MustCompile("[\"\\\\$`]")
	escaped = regexp.MustCompile("\\\\([\"\\\\$`])")
)

// unitTypes are the endings by which systemctl recognises a whole unit name. It would not add .service to them.
var unitTypes = []string{".service", ".socket", ".device", ".mount", ".automount", ".swap", ".target", ".path", ".timer", ".slice", ".scope"}

// checkServiceName refuses a name that cannot be both the instance of a unit and the name of its state directory.
func checkServiceName(name string) error {
	switch ending := path.Ext(name); {
	case !serviceName.MatchString(name), name == ".", name == "..":
		return cli.Usagef("--service %q: want a name of letters, digits, dots, - and _", name).WithHint("choose a name such as web or certs-1")
	case slices.Contains(unitTypes, ending):
		return cli.Usagef("--service %q: systemd would read %s as the type of the unit", name, ending).WithHint("leave out %s", ending)
	}
	return nil
}

// startService has systemd run a command from now on, whose flags are known to be valid. Target is the directory that the mirror
// will keep, or the file of the template.
func startService(env *cli.Env, f fileFlags, from, to, target string) error {
	cmd, name := f.cmd, f.service
	s := service{cmd.Name(), name, from, to}
	if err := checkServiceName(name); err != nil {
		return err
	}
	if env.Server.Address != "" {
		return cli.Usagef("--service and --server exclude each other: a service uses the agent of its host")
	}
	files := []string{to}
	if stored := cmd.Flags().Lookup("from-store"); stored != nil && stored.Value.String() == "false" {
		files = append(files, from)
	}
	for _, file := range files {
		if hiddenDirs.MatchString(file) {
			return cli.Usagef("%s: a service sees no home directories, and has a /tmp of its own", file).WithHint("choose a place such as /etc or /srv")
		}
	}
	text, err := s.settings(cmd)
	if err != nil {
		return err
	}
	old, err := readService(s.file())
	exists := err == nil
	if exists && (old.from != from || old.to != to) {
		return api.Errorf(api.CodePrecondition, "%s exists, and keeps %s equal to %s", s.unit(), old.to, old.from).
			WithHint("choose another name, or run this first: syncagent services remove %s", shell.Quote(s.unit()))
	}
	status, away := cli.Ask(cmd.Context(), env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if !exists {
		if err := checkUnclaimed(status.GetMirrors(), target); err != nil {
			return err
		}
	}
	if _, err := systemd.Ctl(cmd.Context(), "--quiet", "enable", s.unit()); err != nil {
		return err
	}
	if err := userfile.Write(s.file(), []byte(text), 0o600); err != nil { // a command may hold a secret
		return err
	}
	restart := []string{"restart", s.unit()}
	if away != nil {
		env.Warn("%s waits for the agent of this host: %s", s.unit(), cli.Classify(cmd.Context(), away).Message)
		restart = append(restart, "--no-block")
	}
	if _, err := systemd.Ctl(cmd.Context(), restart...); err != nil || away != nil {
		return err
	}
	return noteService(cmd.Context(), env, &s)
}

// checkUnclaimed returns an error if one of the running mirrors keeps target. A second one would wait for its lock, and could take
// its place after a reboot.
func checkUnclaimed(mirrors []*apiv1.Mirror, target string) error {
	for _, m := range mirrors {
		state := mirror.State(m.GetState())
		idle := state == "gone" || state == "paused" || state == mirror.StateFailing
		if m.GetDir() != target || idle {
			continue
		}
		if m.GetMode() == api.ModeTemplate {
			return api.Errorf(api.CodeInUse, "another template already writes %s", target).
				WithHint("to change a service, use its name: `syncagent services` lists them")
		}
		return api.Errorf(api.CodeInUse, "%s already has a mirror, of %s", target, m.GetPrefix()).
			WithHint("a directory has one mirror; for several files of a prefix, repeat --include\n" +
				"to change a service, use its name: `syncagent services` lists them")
	}
	return nil
}

// noteService says how a service is that has just started.
func noteService(ctx context.Context, env *cli.Env, s *service) error {
	names := s.reported()
	for range 30 { // a service reports at least every second
		r, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
		if err != nil {
			return err
		}
		for _, m := range r.GetMirrors() {
			switch state := mirror.State(m.GetState()); {
			case !slices.Contains(names, m.GetDir()) || state == mirror.StateStarting || state == mirror.StateSyncing || state == "gone":
				continue
			case state != mirror.StateOK:
				env.Warn("%s runs, but is %s: %s", s.unit(), state, m.GetLastError())
			case m.GetFiles() == 0 && m.GetMode() == string(mirror.ModePull):
				env.Note("%s runs; nothing that this host may read lies below %s yet", s.unit(), s.from)
			default:
				env.Note("%s runs, and %s is up to date", s.unit(), s.to)
			}
			return nil
		}
		if !pause.For(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	env.Note("%s runs; `syncagent status` shows its state", s.unit())
	return nil
}

// settings returns the text of the service's file: the arguments, and the flags of this command that say what it does.
func (s *service) settings(cmd *cobra.Command) (text string, err error) {
	add := func(name, value string) {
		if refused.MatchString(value) {
			err = cmp.Or(err, error(cli.Usagef("%s has a character that systemd does not take: %q", name, value)))
		}
		text += name + `="` + special.ReplaceAllString(value, `\$0`) + "\"\n"
	}
	for i, value := range []string{s.from, s.to} {
		add(serviceArguments[s.kind][i], value)
	}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed || f.Name == "service" || f.Name == "follow":
		case f.Name == "once" || f.Name == "dry-run":
			err = cli.Usagef("--%s and --service exclude each other", f.Name)
		default:
			add(cli.VariableOf(cmd, f), variableText(f))
		}
	})
	return text, err
}

// variableText returns the value of a flag as its variable has it.
func variableText(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		text, _ := json.Marshal(list.GetSlice()) // texts only
		return string(text)
	}
	if kind, _ := pflag.UnquoteUsage(f); kind == "DIR" {
		if dir, err := filepath.Abs(f.Value.String()); err == nil {
			return dir
		}
	}
	return f.Value.String()
}

// readService reads what a file says about its service.
func readService(file string) (s service, err error) {
	text, err := os.ReadFile(file)
	s.kind, s.name, _ = strings.Cut(strings.TrimSuffix(filepath.Base(file), ".env"), "-")
	s.from, s.to = variableIn(text, serviceArguments[s.kind][0]), variableIn(text, serviceArguments[s.kind][1])
	return s, err
}

// variableIn returns the value of a variable in the file of a service, or nothing.
func variableIn(text []byte, name string) string {
	line := regexp.MustCompile(`(?m)^\s*` + name + `=\s*["']?(.*?)["']?\s*$`).FindSubmatch(text)
	if line == nil {
		return ""
	}
	return escaped.ReplaceAllString(string(line[1]), "$1")
}

// readServices reads the files of all services.
func readServices() (all []service, err error) {
	files, _ := filepath.Glob(serviceFiles + "/*.env") // the pattern is valid
	for _, file := range files {
		if kind, _, _ := strings.Cut(filepath.Base(file), "-"); serviceArguments[kind][0] == "" {
			continue
		}
		s, err := readService(file)
		if errors.Is(err, os.ErrPermission) {
			return nil, cli.ReadFailure("file", file, err).WithHint("run this as root")
		}
		if err != nil {
			return nil, cli.ReadFailure("file", file, err)
		}
		all = append(all, s)
	}
	return all, nil
}

// reported lists the names under which the agent may know the files of the service.
func (s *service) reported() []string {
	names := []string{s.to}
	if s.kind == "mirror" && path.Base(s.from) == filepath.Base(s.to) { // a single file
		names = append(names, filepath.Dir(s.to))
	}
	if file, err := template.Behind(s.to); err == nil && s.kind == "render" {
		names = append(names, file)
	}
	return names
}
