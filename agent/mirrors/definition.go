package mirrors

import (
	"os"
	"slices"
	"strings"
	"sync"

	"syncagent/agent/config"
	"syncagent/internal/progress"
	"syncagent/internal/selfpath"
	"syncagent/sync/template"
)

// definer works out the progress.Definition of a mirror, by which waves and rollouts decide whose pass counts for whom. The commands
// stay in the process of the mirror, so a service gets the names of its host from the agent. It is safe for concurrent use.
type definer struct {
	settings []string // see definingSettings

	mu     sync.Mutex
	names  func() []string // returns those of the host; nil: they are not known, so neither is the definition
	cached progress.Definition
	madeOf []string // the names and the digest of the template behind cached
}

// definingSettings returns the waves and the commands of a mirror. It leaves out how a command is run, such as its timeout and its
// environment, and whether it was written as a flag or as a setting.
func definingSettings(mc *config.MirrorConfig, s *Setup) []string {
	line := func(kind string, words []string) string { return kind + "\x00" + strings.Join(words, "\x00") }
	byShell := (&Setup{Shell: true}).argv // as a service runs them
	settings := []string{line("waves", mc.Waves), line("check", byShell(mc.Check)), line("on_change", byShell(mc.OnChange)), line("probe", byShell(mc.Probe))}
	for _, t := range s.Triggers {
		argv := t.Args
		if len(argv) == 0 {
			argv = []string{"/bin/sh", "-c", t.Command}
		}
		settings = append(settings, line("trigger "+t.Path, argv))
	}
	return settings
}

// setNames says where the names of the host come from.
func (d *definer) setNames(names func() []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names = names
}

// learn takes the names from an answer of the agent. An agent of 0.9.0 sends none, and would refuse a report with a definition.
func (d *definer) learn(names []string) {
	if len(names) == 0 {
		d.setNames(nil)
		return
	}
	d.setNames(func() []string { return names })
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
	literal := slices.Clone(d.settings)
	if t != nil {
		literal = append(literal, t.Texts()...)
	}
	var masked []string
	for _, text := range literal {
		masked = append(masked, selfpath.Mask(text, names))
	}
	slices.Sort(literal) // the order of triggers does not count
	slices.Sort(masked)
	d.cached, d.madeOf = progress.DefinitionOf(literal, masked), madeOf
	return d.cached
}

// namesOfHost returns the names in the configuration and in the operating system, each also without its domain.
func namesOfHost(c *config.Config) (names []string) {
	hostname, _ := os.Hostname() // then no command has it either
	for _, name := range []string{c.AgentName(), hostname} {
		short, _, _ := strings.Cut(name, ".")
		names = append(names, name, short)
	}
	return slices.Compact(names)
}

// hostNames returns all that this host is called. Some may be empty.
func (s *Set) hostNames() []string {
	alias, _ := s.name.see("") // Run keeps it up to date
	return slices.Concat([]string{alias}, s.otherNames)
}
