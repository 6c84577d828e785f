// Package unit keeps the settings of services: `syncagent mirror` or `syncagent render --follow` in a unit of systemd, as root.
//
// Each service is one entry in a YAML file (stored.go). --service writes that file, the follower of `syncagent services apply` does, and
// so may people. envfile.go converts the files of 0.9.0. Remove blocks until systemd has stopped the service.
package unit

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/systemd"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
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
	Files       = "/etc/syncagent"            // has the directory with the settings
	State       = "/var/lib/syncagent-mirror" // has the state of each mirror
	RenderState = "/var/lib/syncagent-render" // and of each template
	// Hidden matches the directories that a unit with a sandbox may hide, or have of its own.
	Hidden = lazyregexp.New(`^/(home|root|run/user|tmp|var/tmp)(/|$)`)
)

// GroupMark is the first line in the file of a service that is OfGroup.
const GroupMark = "# Made by `syncagent services apply`. Changes here are undone.\n"

// Unit returns the name that systemctl takes.
func (s *Service) Unit() string { return "syncagent-" + s.Kind + "@" + s.Name }

// Own returns the kind and the name of the service that this process is, or that has started it; the zero value if there is none. The
// units of all releases give each service a state directory of that name.
func Own() Service {
	above, name := filepath.Split(os.Getenv("XDG_STATE_HOME"))
	kind, ours := strings.CutPrefix(filepath.Base(above), "syncagent-")
	if _, known := arguments[kind]; !ours || !known {
		return Service{}
	}
	return Service{Kind: kind, Name: name}
}

// HasArguments reports whether the environment has the arguments of a service, as that of its commands does.
func (s *Service) HasArguments() bool { return os.Getenv(arguments[s.Kind][0]) != "" }

var validName = lazyregexp.New(`^[\w.][\w.-]{0,99}$`)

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
