package mirrorcmd

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/sync/spec"
)

// Every setting of mirrors and templates has a flag, except those that only an agent needs.
func TestEverySettingOfAMirrorHasAFlag(t *testing.T) {
	t.Parallel()
	root := mirrorProgram.Root()
	for _, on := range []struct {
		command  string
		settings any
		not      []string // arguments, and what has a meaning in an agent only
	}{
		{"mirror", config.MirrorConfig{}, []string{"name", "prefix", "dir", "file", "paused"}},
		{"render", config.TemplateConfig{}, []string{"name", "source", "destination", "paused"}},
	} {
		cmd, _, _ := root.Find([]string{on.command})
		for _, field := range reflect.VisibleFields(reflect.TypeOf(on.settings)) {
			key := field.Tag.Get("yaml")
			if !field.Anonymous && cmd.Flags().Lookup(spec.FlagName(key)) == nil && !slices.Contains(on.not, key) {
				t.Errorf("syncagent %s has no flag --%s: give the setting %s the tag flag", on.command, spec.FlagName(key), key)
			}
		}
	}
}

func TestEveryFlagOfAMirrorHasAGroup(t *testing.T) {
	t.Parallel()
	root := mirrorProgram.Root()
	for command, ungrouped := range map[string][]string{ // these choose what the command does, and come first in its help
		"mirror": {"once", "dry-run", "service", "yes"},
		"render": {"dry-run", "reveal", "follow", "from-config", "service", "yes"},
	} {
		cmd, _, _ := root.Find([]string{command})
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			if !flag.Hidden && strings.Join(flag.Annotations["group"], "") == "" && !slices.Contains(ungrouped, flag.Name) {
				t.Errorf("the help of syncagent %s has --%s in no group: give its setting the tag group", command, flag.Name)
			}
		})
	}
}

func TestSettingOfAnUnknownTypeIsNotSkipped(t *testing.T) {
	t.Parallel()
	defer func() {
		if got, want := recover(), "--weight: settingFlag needs a case for *float64"; got != want {
			t.Errorf("got the panic %v, want %s", got, want)
		}
	}()
	settingFlag(&cli.Env{}, mirrorProgram.Root(), `yaml:"weight" flag:"how much it counts"`, new(float64))
}
