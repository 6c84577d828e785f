package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// TestEveryFlagComesFromTheEnvironment checks that a variable sets each flag of each command, and that no variable sets two.
func TestEveryFlagComesFromTheEnvironment(t *testing.T) {
	testkit.Slow(t)
	samples := map[string]string{"bool": "true", "PART": "0.7", "mode": "0600", "keep": "keep", "duration": "7s", "debounce": "1s:4s", "int": "7", "int32": "7", "uint32": "7", "string": "s", "stringArray": "s", "stringSlice": "s"}
	meaning := map[string]*pflag.Flag{}
	for _, key := range config.SettingKeys() {
		meaning[config.EnvName(key)] = nil
	}
	for i, cmd := range cli.AllCommands(program().Root()) {
		check := func(f *pflag.Flag) {
			if f.Name == "help" || f.Name == "version" { // SYNCAGENT_VERSION is what installers call the version they want
				return
			}
			name := cli.VariableOf(cmd, f)
			if other, ok := meaning[name]; ok && other != f {
				t.Errorf("%s of %s --%s means something else, too", name, cmd.CommandPath(), f.Name)
			}
			meaning[name] = f
			kind := f.Value.Type()
			if strings.HasPrefix(kind, "*") { // a setting with a text form
				kind, _ = pflag.UnquoteUsage(f)
			}
			sample, ok := samples[kind]
			if !ok {
				t.Fatalf("%s --%s: no sample of %s", cmd.CommandPath(), f.Name, kind)
			}
			t.Setenv(name, sample)
			fresh := cli.AllCommands(program().Root())[i]
			if err := fresh.ParseFlags(nil); err != nil {
				t.Fatal(err)
			}
			if err := cli.SetFromEnvironment(fresh); err != nil || !fresh.Flags().Changed(f.Name) {
				t.Errorf("%s does not set %s --%s: %v", name, cmd.CommandPath(), f.Name, err)
			}
		}
		_ = cmd.ParseFlags(nil) // adds the global flags
		cmd.Flags().VisitAll(check)
	}
	if len(meaning) < 100 {
		t.Errorf("only %d variables were found", len(meaning))
	}
}
