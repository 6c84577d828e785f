package config

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"syncagent/internal/text/oddspace"
)

// Group has the mirrors and templates that the hosts of one group run as services, all with a name, and their registrations.
type Group struct {
	Name      string           // with its @
	Mirrors   []MirrorConfig   `yaml:"mirrors"`
	Templates []TemplateConfig `yaml:"templates"`

	Registrations []RegistrationConfig `yaml:"registrations"`

	places   map[string]*token.Position // by key path; that of the group itself is empty
	warnings Faults
}

// Fault returns a fault of the group at a key such as mirrors[0].dir, with its place in the file. An empty key is the group itself.
func (g *Group) Fault(key, message string) Fault {
	f := Fault{Key: strings.TrimSuffix(g.Name+"."+key, "."), Message: message}
	r := reader{places: g.places}
	if at := cmp.Or(r.place(key), g.places[""]); at != nil {
		f.Line, f.Column = at.Line, at.Column
	}
	return f
}

// ParseServices reads the file of `syncagent services apply`: the mirrors and templates of each group, as a configuration has them.
// The result does not depend on the host, so users and groups of the system are not looked for.
func ParseServices(text []byte) (groups []Group, faults Faults) {
	r := newReader()
	body := r.document(text)
	m, ok := body.(ast.MapNode)
	if !ok {
		if len(r.faults) == 0 { // also for an empty file: a failed command before a pipe would remove all services
			r.faults = Faults{{Message: `want groups, as in "@web": {mirrors: [...]}; for none at all, write {}`}}
		}
		return nil, r.faults
	}
	for it := m.MapRange(); it.Next() && !r.stopped(); {
		name := it.Key().GetToken().Value
		switch {
		case !strings.HasPrefix(name, "@"):
			r.fault(it.Key(), "", "%q is no group: want a name such as \"@web\", in quotes", name)
		case slices.ContainsFunc(groups, func(g Group) bool { return g.Name == name }):
			r.fault(it.Key(), "", "group %s is here twice", name)
		default:
			g, faults := readGroup(name, it.Value(), r.spaces)
			g.places[""] = it.Key().GetToken().Position
			groups, r.faults = append(groups, g), append(r.faults, faults...)
		}
	}
	return groups, r.faults
}

func readGroup(name string, n ast.Node, spaces oddspace.Lines) (Group, Faults) {
	r := newReader()
	r.spaces = spaces
	g := Group{Name: name, places: r.places}
	r.value(n, setting{value: reflect.ValueOf(&g).Elem()})
	for i := range g.Mirrors {
		g.Mirrors[i].Name = cmp.Or(g.Mirrors[i].Name, nameAfter(g.Mirrors[i].Prefix))
	}
	for i := range g.Templates {
		g.Templates[i].Name = cmp.Or(g.Templates[i].Name, nameAfter(g.Templates[i].Destination))
	}
	r.config.File, r.config.Mirrors, r.config.Templates = SystemFile, g.Mirrors, g.Templates
	r.config.Registrations = g.Registrations
	r.check(fromServices)
	for i, f := range r.faults {
		r.faults[i].Key = strings.TrimSuffix(name+"."+f.Key, ".")
	}
	for _, w := range r.warnings {
		g.warnings = append(g.warnings, g.Fault(w.Key, w.Message))
	}
	return g, r.faults
}

// Warnings returns the settings of the group that are accepted, but have no effect.
func (g *Group) Warnings() Faults { return g.warnings }

// nameAfter returns the name of a service that has none: certs-web for /certs/web.
func nameAfter(path string) string {
	return cmp.Or(strings.ReplaceAll(strings.Trim(path, "/"), "/", "-"), "all")
}

// ServicesErr is Err for the file of ParseServices.
func (fs Faults) ServicesErr(file string) error {
	return fs.withHint(cmp.Or(file, "configuration"), "/usr/share/doc/syncagent/syncagent.yaml shows every key of mirrors, templates and registrations")
}
