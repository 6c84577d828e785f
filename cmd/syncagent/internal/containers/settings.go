package containers

import (
	"path/filepath"

	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/stall"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// InService returns the warnings for a mirror or template service.
func InService(title string, e spec.Entry) []Warning {
	m, isMirror := e.(*spec.Mirror)
	if !isMirror {
		m = e.(*spec.Template).AsMirror("")
	}
	found := inChange(title, &spec.ChangeConfig{OnChange: byShell(spec.ShellLine(m.OnChange)), Probe: byShell(spec.ShellLine(m.Probe))})
	if m.TriggersDir != "" {
		found = append(found, inTriggers(m.TriggersDir)...)
	}
	return found
}

// InConfig returns the warnings for the mirrors, templates and triggers of an agent.
func InConfig(cfg *config.Config) (found []Warning) {
	for _, m := range cfg.Mirrors {
		found = append(found, inChange("mirror "+m.Title(), &m.ChangeConfig)...)
	}
	for _, t := range cfg.Templates {
		found = append(found, inChange("template "+t.Title(), &t.ChangeConfig)...)
	}
	for _, t := range cfg.Triggers {
		found = append(found, inCommand("trigger "+t.Title(), t.Command)...)
	}
	for _, dir := range cfg.TriggerDirs() {
		found = append(found, inTriggers(dir)...)
	}
	return found
}

// OnHost returns the warnings for an agent and the services that use it. Only root can read the settings of services.
func OnHost(cfg *config.Config) []Warning {
	found := InConfig(cfg)
	if filepath.Dir(cfg.File) != unit.Files {
		return found
	}
	services, _ := unit.ReadAll()
	for _, s := range services {
		found = append(found, InService(s.Unit(), s.Settings.Entry)...)
	}
	return found
}

// Warn prints warnings with their hints.
func Warn(env *cli.Env, warnings []Warning) {
	for _, w := range warnings {
		env.Warn("%s", w.Message)
		env.Hint("%s", w.Hint)
	}
}

func inChange(title string, change *config.ChangeConfig) []Warning {
	return append(inCommand(title+": on_change", change.OnChange), inCommand(title+": probe", change.Probe)...)
}

func inTriggers(dir string) (found []Warning) {
	specs, _ := stall.Read(dir, func() ([]trigger.Spec, error) { return trigger.Load(dir) }) // their mirror reports invalid files
	for _, spec := range specs {
		args := spec.Args
		if len(args) == 0 {
			args = byShell(spec.Command)
		}
		found = append(found, inCommand("trigger "+spec.Name, args)...)
	}
	return found
}

func byShell(line string) []string { return []string{"/bin/sh", "-c", line} }
