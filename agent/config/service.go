package config

import (
	"reflect"

	"syncagent/agent/api"
	"syncagent/internal/text/usertext"
	"syncagent/internal/text/yamlscan"
	"syncagent/sync/spec"
)

// ServicesDir has the file of each mirror service and template service of this host. These files say what root runs.
const ServicesDir = "/etc/syncagent/services"

// Service is what the file of one service has.
type Service struct {
	Entry    spec.Entry // a *spec.Mirror or *spec.Template
	StateDir string     // as --state-dir; empty: the directory of its unit
	SignOff  bool       // as --sign-off
}

// serviceFile has the keys of that file. One of the lists has one entry.
type serviceFile struct {
	Mirrors   []MirrorConfig   `yaml:"mirrors"`
	Templates []TemplateConfig `yaml:"templates"`
	StateDir  string           `yaml:"state_dir"`
	SignOff   bool             `yaml:"sign_off"`
}

// ParseService reads the file of a service. Together with an error, it returns what it could read; Entry may be nil then.
func ParseService(file string, text []byte) (Service, error) {
	text = usertext.Clean(text)
	if err := yamlscan.CheckText(text); err != nil {
		return Service{}, api.Errorf(api.CodeBadConfig, "%s: %w", file, err)
	}
	var f serviceFile
	r := newReader()
	r.value(r.document(text), setting{value: reflect.ValueOf(&f).Elem()})
	s, key := Service{StateDir: f.StateDir, SignOff: f.SignOff}, ""
	switch {
	case len(f.Mirrors) == 1 && len(f.Templates) == 0:
		s.Entry, key = &f.Mirrors[0], "mirrors[0]"
	case len(f.Mirrors) == 0 && len(f.Templates) == 1:
		s.Entry, key = &f.Templates[0], "templates[0]"
	case len(r.faults) == 0:
		r.faults = Faults{{Message: "want one entry, below mirrors or templates"}}
	}
	if len(r.faults) == 0 {
		k := check{from: fromServices}
		k.entry(s.Entry, key)
		for _, fault := range k.faults.Errors() {
			r.faults = append(r.faults, r.located(fault))
		}
	}
	return s, r.faults.ServicesErr(file)
}

// Render returns the text of the service's file. ParseService reads the same from it.
func (s Service) Render() []byte {
	f := serviceFile{StateDir: s.StateDir, SignOff: s.SignOff}
	switch e := s.Entry.(type) {
	case *spec.Mirror:
		f.Mirrors = []MirrorConfig{*e}
	case *spec.Template:
		f.Templates = []TemplateConfig{*e}
	}
	var text []byte
	for _, field := range fields(reflect.ValueOf(f), "") {
		if !field.isImplied() {
			text = append(text, field.key+":"+field.yaml()...)
		}
	}
	return text
}
