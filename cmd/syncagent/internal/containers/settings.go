package containers

import (
	"path/filepath"
	"strconv"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/systemd"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/internal/stall"
	"syncagent/sync/trigger"
)

// InService returns the warnings for a mirror or template service. Flag returns the value of one of its flags, or nothing.
func InService(title string, flag func(name string) string) []Warning {
	line := func(name string) []string { return byShell(flag(name)) }
	inPlace, _ := strconv.ParseBool(flag("check-in-place")) // false if it is not set
	change := config.ChangeConfig{Check: line("check"), CheckInPlace: inPlace, OnChange: line("on-change"), Probe: line("probe")}
	found := inChange(title, &change, true)
	if dir := flag("triggers-dir"); dir != "" {
		found = append(found, inTriggers(dir, true)...)
	}
	return found
}

// InConfig returns the warnings for the mirrors, templates and triggers of an agent.
func InConfig(cfg *config.Config) (found []Warning) {
	confined := systemd.Agent.Reads(cfg.File)
	for _, m := range cfg.Mirrors {
		found = append(found, inChange("mirror "+m.Title(), &m.ChangeConfig, confined)...)
	}
	for _, t := range cfg.Templates {
		found = append(found, inChange("template "+t.Title(), &t.ChangeConfig, confined)...)
	}
	for _, t := range cfg.Triggers {
		found = append(found, command{title: "trigger " + t.Title(), args: t.Command, confined: confined}.warnings()...)
	}
	for _, dir := range cfg.TriggerDirs() {
		found = append(found, inTriggers(dir, confined)...)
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
		found = append(found, InService(s.Unit(), s.ReadFlag)...)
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

func inChange(title string, change *config.ChangeConfig, confined bool) (found []Warning) {
	for _, c := range []command{
		{title: title + ": check", args: change.Check, confined: confined, staged: !change.CheckInPlace},
		{title: title + ": on_change", args: change.OnChange, confined: confined},
		{title: title + ": probe", args: change.Probe, confined: confined},
	} {
		found = append(found, c.warnings()...)
	}
	return found
}

func inTriggers(dir string, confined bool) (found []Warning) {
	specs, _ := stall.Read(dir, func() ([]trigger.Spec, error) { return trigger.Load(dir) }) // their mirror reports invalid files
	for _, spec := range specs {
		args := spec.Args
		if len(args) == 0 {
			args = byShell(spec.Command)
		}
		found = append(found, command{title: "trigger " + spec.Name, args: args, confined: confined}.warnings()...)
	}
	return found
}

func byShell(line string) []string { return []string{"/bin/sh", "-c", line} }
