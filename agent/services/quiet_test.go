package services

import (
	"reflect"
	"slices"
	"testing"

	"syncagent/agent/config"
	"syncagent/sync/spec"
)

// restartingFlags are the flags of all settings that are not in quietFlags. A new value for one of them may change the files of a service,
// or its commands, so a host that tries the edited services file runs those commands.
var restartingFlags = []string{
	"mode", "file-mode", "owner", "group", "include", "exclude", "drift", "swap", "on-change", "triggers-dir",
	"from-store", "prefix", "keys", "functions", "left-delimiter", "right-delimiter",
}

// `services plan` warns if an edit restarts an application on many hosts together. A setting that is missing from quietFlags would
// give that warning without a reason, so the author of each new setting has to choose one of the two lists.
func TestEverySettingIsQuietOrRestarts(t *testing.T) {
	t.Parallel()
	var flags []string
	for _, settings := range []reflect.Type{reflect.TypeFor[config.MirrorConfig](), reflect.TypeFor[config.TemplateConfig]()} {
		for _, field := range reflect.VisibleFields(settings) {
			if field.Tag.Get("flag") != "" {
				flags = append(flags, spec.FlagName(field.Tag.Get("yaml")))
			}
		}
	}
	slices.Sort(flags)
	flags = slices.Compact(flags)
	for _, flag := range flags {
		if slices.Contains(quietFlags, flag) == slices.Contains(restartingFlags, flag) {
			t.Errorf("%q must be in exactly one list: in quietFlags of restarts.go if a new value for it makes no command run, "+
				"else in restartingFlags of this test", flag)
		}
	}
	for _, flag := range slices.Concat(quietFlags, restartingFlags) {
		if !slices.Contains(flags, flag) {
			t.Errorf("no setting has the flag %q: correct it in quietFlags of restarts.go, or in restartingFlags of this test", flag)
		}
	}
}

func TestRecordedPreserveModeIsNoChange(t *testing.T) {
	t.Parallel()
	with := func(flags map[string]string) []Definition { return []Definition{{Flags: flags}} }
	for recorded, want := range map[string]int{"true": 0, "false": 1} {
		if got := Compare(with(map[string]string{"preserve-mode": recorded}), with(nil)); len(got) != want {
			t.Errorf("from %s to the default: %v", recorded, got)
		}
	}
}
