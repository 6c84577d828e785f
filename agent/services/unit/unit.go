// Package unit keeps the settings of services: `syncagent mirror` or `syncagent render --follow` in a unit of systemd, as root.
//
// A unit takes its arguments and flags from a file of variables. --service writes that file, the follower of `syncagent services
// apply` does, and so may people. Remove blocks until systemd has stopped the service.
package unit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/systemd"
	"syncagent/internal/ioerr"
	"syncagent/internal/lazyregexp"
	"syncagent/internal/shell"
	"syncagent/sync/template"
)

// The kinds of services. They are named after their commands.
const (
	Mirror = "mirror"
	Render = "render"
)

// Service is one unit syncagent-KIND@NAME.
type Service struct {
	Kind, Name string
	From, To   string // the arguments
	OfGroup    bool   // it was made from the services of a group, not by hand
}

// These are fixed in the units. Tests change them.
var (
	Files       = "/etc/syncagent"            // has the settings
	State       = "/var/lib/syncagent-mirror" // has the state of each mirror
	RenderState = "/var/lib/syncagent-render" // and of each template
	// Hidden matches the directories that a unit with a sandbox may hide, or have of its own.
	Hidden = lazyregexp.New(`^/(home|root|run/user|tmp|var/tmp)(/|$)`)
)

// GroupMark is the first line in the file of a service that is OfGroup.
const GroupMark = "# Made by `syncagent services apply`. Changes here are undone.\n"

// arguments are the variables for the arguments, by kind.
var arguments = map[string][2]string{Mirror: {"PREFIX", "DIR"}, Render: {"TEMPLATE", "FILE"}}

// Unit returns the name that systemctl takes.
func (s *Service) Unit() string { return "syncagent-" + s.Kind + "@" + s.Name }

// File returns the file with the settings.
func (s *Service) File() string { return filepath.Join(Files, s.Kind+"-"+s.Name+".env") }

// OwnName returns the name of the service that this process is, or nothing. The units of all releases give each service a state
// directory of that name.
func OwnName() string {
	above, name := filepath.Split(os.Getenv("XDG_STATE_HOME"))
	kind, ours := strings.CutPrefix(filepath.Base(above), "syncagent-")
	if _, known := arguments[kind]; !ours || !known {
		return ""
	}
	return name
}

var (
	validName = lazyregexp.New(`^[\w.][\w.-]{0,99}$`)
	// refused are characters for which systemd leaves out a variable.
	refused = lazyregexp.New(`[^\P{C}\t\n]|\x{FFFD}`)
	// special are the characters with a meaning between double quotation marks, for systemd as for shells.
	special = lazyregexp.New("[\"\\\\$`]")
	// assignment is a variable as Text writes it. Its value may have several lines.
	assignment = lazyregexp.New(`(?ms)^(\w+)="((?:[^"\\]|\\.)*)"$`)
	// typed is a variable as people write it, on one line.
	typed   = lazyregexp.New(`(?m)^[ \t]*(\w+)=[ \t]*["']?(.*?)["']?[ \t\r]*$`)
	escaped = lazyregexp.New("\\\\([\"\\\\$`])")
)

// unitTypes are the endings by which systemctl recognises a whole unit name. It would not add .service to them.
var unitTypes = []string{".service", ".socket", ".device", ".mount", ".automount", ".swap", ".target", ".path", ".timer", ".slice", ".scope"}

// CheckName refuses a name that cannot be both the instance of a unit and the name of its state directory. What begins the error.
func CheckName(what, name string) error {
	switch ending := path.Ext(name); {
	case !validName().MatchString(name), name == ".", name == "..":
		return api.Errorf("usage", "%s %q: want a name of letters, digits, dots, - and _", what, name).WithHint("choose a name such as web or certs-1")
	case slices.Contains(unitTypes, ending):
		return api.Errorf("usage", "%s %q: systemd would read %s as the type of the unit", what, name, ending).WithHint("leave out %s", ending)
	}
	return nil
}

// CheckVisible refuses a file that the service cannot see, or cannot write although it has to. The packaged units hide
// nothing, but this host may have a drop-in, or its own copy of a unit.
func (s *Service) CheckVisible(ctx context.Context, file string, writes bool) error {
	if !Hidden().MatchString(file) {
		return nil
	}
	setting := "ProtectHome"
	if strings.HasPrefix(file, "/tmp") || strings.HasPrefix(file, "/var/tmp") {
		setting = "PrivateTmp"
	}
	shown, _ := systemd.Ctl(ctx, "show", "--property="+setting, s.Unit()) // without an answer, the packaged unit counts
	value, known := strings.CutPrefix(strings.TrimSpace(shown), setting+"=")
	if !known || value == "no" || (value == "read-only" && !writes) {
		return nil
	}
	return api.Errorf("usage", "%s: on this host, the unit %s has %s=%s", file, s.Unit(), setting, value).
		WithHint("choose a place such as /etc or /srv, or add %s=no under [Service] with: systemctl edit %s", setting, shell.Quote(s.Unit()))
}

// Variable sets a flag of the service's command.
type Variable struct{ Name, Value string }

// Text returns the content of the service's file.
func (s *Service) Text(flags []Variable) (string, error) {
	var b strings.Builder
	if s.OfGroup {
		b.WriteString(GroupMark)
	}
	names := arguments[s.Kind]
	for _, v := range append([]Variable{{names[0], s.From}, {names[1], s.To}}, flags...) {
		if refused().MatchString(v.Value) {
			return "", api.Errorf("usage", "%s has a character that systemd does not take: %q", v.Name, v.Value)
		}
		fmt.Fprintf(&b, "%s=\"%s\"\n", v.Name, special().ReplaceAllString(v.Value, `\$0`))
	}
	return b.String(), nil
}

// Unescape returns the value that Text has put between quotation marks.
func Unescape(text string) string { return escaped().ReplaceAllString(text, "$1") }

// Read reads what a file says about its service.
func Read(file string) (s Service, err error) {
	text, err := os.ReadFile(file)
	s.Kind, s.Name, _ = strings.Cut(strings.TrimSuffix(filepath.Base(file), ".env"), "-")
	s.From, s.To = variableIn(text, arguments[s.Kind][0]), variableIn(text, arguments[s.Kind][1])
	s.OfGroup = strings.HasPrefix(string(text), GroupMark)
	return s, err
}

// VariableOf returns the name of the variable that sets a flag of the service's command.
func (s *Service) VariableOf(flag string) string {
	return strings.ToUpper(strings.ReplaceAll("syncagent_"+s.Kind+"_"+flag, "-", "_"))
}

// Variables returns all variables in the text of a service's file, whether Text or a person has written them.
func Variables(text string) map[string]string {
	all := map[string]string{}
	for _, line := range assignment().FindAllStringSubmatch(text, -1) {
		all[line[1]] = Unescape(line[2])
	}
	for _, line := range typed().FindAllStringSubmatch(assignment().ReplaceAllString(text, ""), -1) {
		all[line[1]] = Unescape(line[2])
	}
	return all
}

// ReadFlags returns the flags that Text has written into the service's file, by their names.
func (s *Service) ReadFlags() (map[string]string, error) {
	text, err := os.ReadFile(s.File())
	flags := map[string]string{}
	for _, line := range assignment().FindAllStringSubmatch(string(text), -1) {
		if name, isFlag := strings.CutPrefix(line[1], s.VariableOf("")); isFlag {
			flags[strings.ReplaceAll(strings.ToLower(name), "_", "-")] = Unescape(line[2])
		}
	}
	return flags, err
}

// ReadFlag returns one flag of the service, also from a file that a person has written. It is empty if the file cannot be read.
func (s *Service) ReadFlag(name string) string {
	flags, _ := s.ReadFlags()
	if value, written := flags[name]; written {
		return value
	}
	text, _ := os.ReadFile(s.File())
	return variableIn(text, s.VariableOf(name))
}

// variableIn returns the value of a variable in the file of a service, or nothing.
func variableIn(text []byte, name string) string {
	line := regexp.MustCompile(`(?m)^\s*` + name + `=\s*["']?(.*?)["']?\s*$`).FindSubmatch(text)
	if line == nil {
		return ""
	}
	return Unescape(string(line[1]))
}

// ReadAll reads the files of all services.
func ReadAll() (all []Service, err error) {
	files, _ := filepath.Glob(Files + "/*.env") // the pattern is valid
	for _, file := range files {
		if kind, _, _ := strings.Cut(filepath.Base(file), "-"); arguments[kind][0] == "" {
			continue
		}
		s, err := Read(file)
		if errors.Is(err, os.ErrPermission) {
			return nil, api.Errorf("file", "read file %s: %w", file, ioerr.Reason(err)).WithHint("run this as root")
		}
		if err != nil {
			return nil, api.Errorf("file", "read file %s: %w", file, ioerr.Reason(err))
		}
		all = append(all, s)
	}
	return all, nil
}

// Reported lists the names under which the agent may know the files of the service.
func (s *Service) Reported() []string {
	names := []string{s.To}
	if s.Kind == Mirror && path.Base(s.From) == filepath.Base(s.To) { // a single file
		names = append(names, filepath.Dir(s.To))
	}
	if s.Kind == Mirror && s.From != "/" { // or the directory for one
		names = append(names, filepath.Join(s.To, path.Base(s.From)))
	}
	if file, err := template.Behind(s.To); err == nil && s.Kind == Render {
		names = append(names, file)
	}
	return names
}
