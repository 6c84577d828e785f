package mirrors

import (
	"cmp"
	"io/fs"
	"slices"
	"time"

	"syncagent/agent/config"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/template"
	"syncagent/sync/trigger"
)

// This file turns settings into the options of mirrors, templates and triggers. Each is assigned by name, and settings_test.go fails
// for a setting that reaches nothing.

// mirrorOptions returns the options of a mirror, without its Triggers, and the options for those. Kind begins the name of on_change in
// journals.
func mirrorOptions(mc *config.MirrorConfig, s Setup, kind string) (mirror.Options, trigger.Options, error) {
	prefix, err := record.CleanPrefix(mc.Prefix)
	if err != nil {
		return mirror.Options{}, trigger.Options{}, err
	}
	o := mirror.Options{
		Prefix:       mc.Prefix,
		Pattern:      s.Pattern,
		Dir:          mc.Dir,
		File:         s.file,
		Value:        s.file != "",
		StateDir:     s.StateDir,
		Mode:         mirror.Mode(mc.Mode),
		FileMode:     fs.FileMode(mc.FileMode),
		PreserveMode: mc.PreserveMode,
		Owner:        mc.Owner,
		Group:        mc.Group,
		Include:      mc.Include,
		Exclude:      slices.Concat(mc.Exclude, s.Exclude),
		AlwaysOpen:   mc.AlwaysOpen,
		Drift:        mirror.Drift(mc.Drift),
		Swap:         mirror.Swap(mc.Swap),
		MaxDelete:    float64(mc.MaxDelete),
		KeepsRenewed: mc.StrictExpiry == config.False,
		Check:        s.argv(mc.Check),
		CheckInPlace: mc.CheckInPlace,
		NoSpare:      s.Shell && s.Service == "",
		Probe:        s.argv(mc.Probe),
		Timeout:      time.Duration(mc.Timeout),
		Waves:        mc.Waves,
		Hold:         time.Duration(mc.Hold),
		Variables:    s.variables,
		Log:          s.Log,
	}
	if mc.RestartLock != "" && len(o.Waves) == 0 { // a change waits for the lock at their gate
		o.Waves = []string{"all"}
	}
	if mc.ConflictCopy {
		o.ConflictCopy = s.Host
	}
	commands := trigger.Options{
		Specs:       s.Triggers,
		Unread:      s.Unread != "",
		Prefix:      prefix,
		Dir:         mc.Dir,
		DebounceMin: time.Duration(mc.Debounce.Min),
		DebounceMax: time.Duration(mc.Debounce.Max),
		Splay:       time.Duration(mc.Splay),
		Round:       s.Round,
		Defaults:    s.variables,
		Log:         s.Log,
	}
	onChange := trigger.Spec{Name: kind + "/on_change", Path: prefix, Timeout: cmp.Or(o.Timeout, trigger.DefaultTimeout)}
	switch {
	case len(mc.OnChange) == 0:
	case mc.Rollback: // the mirror itself runs on_change
		o.Trial = s.argv(mc.OnChange)
	case s.Shell: // mirror --once runs it last
		onChange.Command = spec.ShellLine(mc.OnChange)
		commands.Specs = slices.Concat(s.Triggers, []trigger.Spec{onChange})
	default:
		onChange.Args = mc.OnChange
		commands.Specs = slices.Concat([]trigger.Spec{onChange}, s.Triggers)
	}
	return o, commands, nil
}

// commandTimes say how long the commands of a mirror may take for a good change, by their settings.
type commandTimes struct {
	probe    time.Duration // for the service to come up, and the hold
	commands time.Duration // all of them, with their delays
}

func timesOf(o *mirror.Options, c *trigger.Options) (t commandTimes) {
	timeout := cmp.Or(o.Timeout, trigger.DefaultTimeout)
	if len(o.Probe) > 0 {
		t.probe = timeout + cmp.Or(o.Hold, mirror.DefaultHold)
	}
	for _, s := range c.Specs { // they run side by side
		debounce := max(s.DebounceMin, s.DebounceMax, c.DebounceMin, c.DebounceMax)
		t.commands = max(t.commands, debounce+cmp.Or(s.Splay, c.Splay)+s.Timeout)
	}
	for _, command := range [][]string{o.Check, o.Trial} {
		if len(command) > 0 {
			t.commands += timeout
		}
	}
	t.commands += t.probe
	return t
}

// argv returns the program and the arguments of a command in the settings.
func (s *Setup) argv(command []string) []string {
	if s.Shell && len(command) > 0 {
		return []string{"/bin/sh", "-c", spec.ShellLine(command)}
	}
	return command
}

// templateOptions returns the options that render a template for a file. TemplateConfig.AsMirror has those for writing the file.
func templateOptions(tc *config.TemplateConfig, file string) template.Options {
	return template.Options{
		Path:   file,
		From:   tc.Source,
		Stored: tc.FromStore,
		Mode:   uint16(fs.FileMode(tc.FileMode).Perm()),

		KeepsAll: tc.StrictExpiry == config.False,
		Strict:   tc.StrictExpiry == config.True,
		Template: template.Template{
			Functions:  template.Functions(tc.Functions),
			Prefix:     tc.Prefix,
			Keys:       tc.Keys,
			LeftDelim:  tc.LeftDelim,
			RightDelim: tc.RightDelim,
		},
	}
}

// TriggerSpec is a trigger of the configuration as a Runner runs it. Its name contains a slash, so it differs from those of files.
func TriggerSpec(t *config.TriggerConfig) (trigger.Spec, error) {
	prefix, err := record.CleanPrefix(t.Path)
	return trigger.Spec{
		Name:        "config/" + t.Title(),
		Path:        prefix,
		Args:        t.Command,
		Env:         t.Env,
		User:        t.User,
		Null:        t.Null,
		Timeout:     cmp.Or(time.Duration(t.Timeout), trigger.DefaultTimeout),
		Attempts:    int(t.Retries),
		DebounceMin: time.Duration(t.Debounce.Min),
		DebounceMax: time.Duration(t.Debounce.Max),
		Splay:       time.Duration(t.Splay),
		Alone:       true,
	}, err
}
