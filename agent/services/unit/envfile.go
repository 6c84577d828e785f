package unit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/systemd"
	"syncagent/internal/text/shell"
	"syncagent/sync/spec"
)

// Up to 0.9.0 a service was a file of variables, /etc/syncagent/KIND-NAME.env, with its arguments and its flags. This file reads and
// converts that form. The units read it too, so a service runs with the same settings before, during and after its conversion.

// arguments are the variables for the arguments, by kind.
var arguments = map[string][2]string{Mirror: {"PREFIX", "DIR"}, Render: {"TEMPLATE", "FILE"}}

func (s *Service) envFile() string { return filepath.Join(Files, s.Kind+"-"+s.Name+".env") }

func envFiles() []string {
	files, _ := filepath.Glob(Files + "/*.env") // the pattern is valid
	return files
}

// Convert stores all services as YAML that have a .env file, and returns them. It restarts none. A file that it cannot convert stays.
func Convert(ctx context.Context) (converted []Service, err error) {
	for _, s := range named(envFiles()) {
		failed := locked(func() error { return s.convert(ctx) })
		switch {
		case failed == nil:
			converted = append(converted, s)
		case !errors.Is(failed, fs.ErrNotExist): // else it has just been removed or replaced
			err = errors.Join(err, fmt.Errorf("%s: %w", s.Unit(), failed))
		}
	}
	return converted, err
}

func (s *Service) convert(ctx context.Context) error {
	now, err := s.Read()
	if err != nil || now.Fault != nil {
		return cmp.Or(err, now.Fault)
	}
	if err := now.needsEnvFile(ctx); err != nil {
		return err
	}
	text, err := os.ReadFile(now.envFile())
	if err != nil {
		return err
	}
	if _, err := now.setVariables(&now.Settings, parseVariables(string(text))); err != nil { // it may only add to the YAML
		return err
	}
	return now.writeYAML(now.Settings)
}

// CheckReadsYAML refuses a unit that would not work with the file that Write makes. Call it before the unit is stopped or enabled.
func (s *Service) CheckReadsYAML(ctx context.Context) error {
	if why := s.needsEnvFile(ctx); why != nil {
		return api.Errorf(api.CodePrecondition, "%s needs %s, but new settings are stored only as YAML: %w", s.Unit(), s.envFile(), why)
	}
	return nil
}

// needsEnvFile returns why the unit, as an operator has changed it, works only with its .env file; nil if it works without.
func (s *Service) needsEnvFile(ctx context.Context) error {
	const properties = "EnvironmentFiles,ExecCondition,ExecStartPre,ExecStart,ExecStartPost,ExecReload,ExecStop,ExecStopPost"
	shown, _ := systemd.Ctl(ctx, "show", "--property="+properties, s.Unit()) // without an answer, the packaged unit counts
	if strings.Contains(shown, s.envFile()+" (ignore_errors=no)") {
		return fmt.Errorf("this host has its own copy of the unit, which cannot start without that file: "+
			"copy the packaged unit again, or run: systemctl revert %s", shell.Quote(s.Unit()))
	}
	from, to := arguments[s.Kind][0], arguments[s.Kind][1]
	passed := regexp.MustCompile(`\$\{?` + from + `\}? \$\{?` + to + `\b`)
	read := regexp.MustCompile(`\$\{?(` + from + `|` + to + `)\b`)
	for line := range strings.Lines(shown) {
		key, command, _ := strings.Cut(strings.TrimSpace(line), "=")
		if key == "ExecStart" {
			if !passed.MatchString(command) && s.File() == s.envFile() { // with other arguments, it would not read the YAML
				return fmt.Errorf("ExecStart= of the unit takes its settings from that file: "+
					"give it the arguments ${%s} ${%s} with: systemctl edit %s", from, to, shell.Quote(s.Unit()))
			}
			command = passed.ReplaceAllString(command, "")
		}
		if variable := read.FindStringSubmatch(command); variable != nil {
			return fmt.Errorf("%s= of the unit takes $%s from that file: write the path in its place with: systemctl edit %s",
				key, variable[1], shell.Quote(s.Unit()))
		}
	}
	return nil
}

// withoutUnstated removes the differences to an entry that a .env file cannot state: whether its target is a file or a directory, and
// debounce beside rollback.
func (s *Service) withoutUnstated(all []spec.Difference, want spec.Entry) []spec.Difference {
	sameTarget := s.To == Of(s.Name, want).To
	rollsBack := slices.ContainsFunc(spec.Settings(want), func(setting spec.Setting) bool {
		return setting.Key == "rollback" && setting.Text() != ""
	})
	return slices.DeleteFunc(all, func(d spec.Difference) bool {
		return (sameTarget && (d.Key == "dir" || d.Key == "file")) || (rollsBack && d.Key == "debounce")
	})
}

// variableOf returns the name of the variable that sets a flag of the service's command.
func (s *Service) variableOf(flag string) string {
	return strings.ToUpper(strings.ReplaceAll("syncagent_"+s.Kind+"_"+flag, "-", "_"))
}

// SetFlags fills an entry from the values of its flags, by their names. It returns the flags that are no settings.
func SetFlags(e spec.Entry, flags map[string]string) (others map[string]string, err error) {
	others = maps.Clone(flags)
	for _, setting := range spec.Settings(e) {
		name := spec.FlagName(setting.Key)
		text := flags[name]
		if text == "" || setting.Tag.Get("flag") == "" {
			continue
		}
		if setting.Tag.Get("path") == "true" {
			text = fromRoot(text)
		}
		if failed := setting.Set(text); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", name, failed))
		}
		delete(others, name)
	}
	return others, err
}

// setVariables fills the settings from variables, and returns those that are no settings.
func (s *Service) setVariables(to *config.Service, variables map[string]string) (others map[string]string, err error) {
	others, flags := map[string]string{}, map[string]string{}
	for name, value := range variables {
		flag, isFlag := strings.CutPrefix(name, s.variableOf(""))
		flag = strings.ReplaceAll(strings.ToLower(flag), "_", "-")
		switch {
		case slices.Contains([]string{arguments[s.Kind][0], arguments[s.Kind][1]}, name):
		case !isFlag || s.variableOf(flag) != name:
			others[name] = value
		case flag == "state-dir":
			to.StateDir = fromRoot(value)
		case flag == "sign-off" && value != "":
			to.SignOff, err = strconv.ParseBool(value)
		default:
			flags[flag] = value
		}
	}
	flags, failed := SetFlags(to.Entry, flags)
	for flag, value := range flags {
		others[s.variableOf(flag)] = value
	}
	from, into := variables[arguments[s.Kind][0]], fromRoot(variables[arguments[s.Kind][1]])
	switch e := to.Entry.(type) {
	case *spec.Mirror:
		e.Prefix = cmp.Or(from, e.Prefix)
		e.SetTarget(cmp.Or(into, e.Target()))
	case *spec.Template:
		e.Source, e.Destination = cmp.Or(fromRoot(from), e.Source), cmp.Or(into, e.Destination)
	}
	if err := errors.Join(err, failed); err != nil {
		return others, api.Errorf(api.CodeBadConfig, "%s: %w", s.envFile(), err)
	}
	return others, nil
}

// otherVariables returns the variables of the service that are no settings, such as those that a command or a template reads.
func (s *Service) otherVariables() map[string]string {
	kept, _ := os.ReadFile(s.varsFile()) // most services have none
	text, _ := os.ReadFile(s.envFile())
	all := parseVariables(string(kept))
	others, _ := s.setVariables(&config.Service{Entry: s.NewEntry()}, parseVariables(string(text))) // an invalid setting is replaced
	maps.Copy(all, others)
	return all
}

// fromRoot returns a path as a unit reads it, whose working directory is /.
func fromRoot(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return "/" + path
}
