package mirrors

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"syncagent/agent/config"
	"syncagent/internal/progress"
	"syncagent/internal/selfpath"
	"syncagent/sync/spec"
	"syncagent/sync/template"
)

// definer works out the progress.Definition of a mirror, by which waves and rollouts decide whose pass counts for whom. The commands
// stay in the process of the mirror, so a service gets the names of its host from the agent. It is safe for concurrent use.
type definer struct {
	settings []definingPart // see definingSettings

	mu     sync.Mutex
	names  func() []string // returns those of the host; nil: they are not known, so neither is the definition
	cached progress.Definition
	madeOf []string // the names and the digest of the template behind cached
}

// definingPart is a part of a definition. Only the operator's own text is masked, or a host named probe or sh would be like no other.
type definingPart struct{ kind, text string }

// definingSettings returns the waves and the commands of a mirror. It leaves out how a command is run, such as its timeout and its
// environment, and whether it was written as a flag or as a setting.
func definingSettings(mc *config.MirrorConfig, s *Setup) []definingPart {
	settings := []definingPart{
		{kind: "waves " + strings.Join(mc.Waves, ",")},
		{"check", spec.ShellLine(mc.Check)},
		{"on_change", spec.ShellLine(mc.OnChange)},
		{"probe", spec.ShellLine(mc.Probe)},
	}
	for _, t := range s.Triggers {
		settings = append(settings, definingPart{"trigger", t.Path + "\x00" + cmp.Or(spec.ShellLine(t.Args), t.Command)})
	}
	return settings
}

// setNames says where the names of the host come from.
func (d *definer) setNames(names func() []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names = names
}

// learn takes the names from an answer of the agent. Not every answer has them.
func (d *definer) learn(names []string) {
	if len(names) > 0 {
		d.setNames(func() []string { return names })
	}
}

// definition returns that of a mirror with a template, which may be nil.
func (d *definer) definition(t *template.Source) progress.Definition {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.names == nil {
		return 0
	}
	names, digest := d.names(), ""
	if t != nil {
		digest = t.TemplateDigest()
	}
	madeOf := slices.Concat(names, []string{digest})
	if slices.Equal(madeOf, d.madeOf) {
		return d.cached
	}
	settings := slices.Clone(d.settings)
	if t != nil {
		for _, text := range t.Texts() {
			settings = append(settings, definingPart{"template", text})
		}
	}
	var literal, masked []string
	for _, s := range settings {
		literal = append(literal, s.kind+"\x00"+s.text)
		masked = append(masked, s.kind+"\x00"+selfpath.Mask(s.text, names))
	}
	slices.Sort(literal) // the order of triggers does not count
	slices.Sort(masked)
	d.cached, d.madeOf = progress.DefinitionOf(literal, masked), madeOf
	return d.cached
}
