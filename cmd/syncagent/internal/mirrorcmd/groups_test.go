package mirrorcmd

import (
	"reflect"
	"testing"

	"github.com/spf13/cobra"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
)

// TestSettingsOfGroupsBecomeFlags holds that the service of a group reads from its variables what the file said.
func TestSettingsOfGroupsBecomeFlags(t *testing.T) {
	groups, faults := config.ParseServices([]byte(`"@web":
  mirrors:
    - {prefix: /a, dir: /srv/a, mode: both, file_mode: '0640', preserve_mode: false, conflict_copy: true, owner: x, group: y, include: ['a b', '*.pem'],
       exclude: ['*.bak'], max_delete: 20%, check: [sh, -c, "a 'b'\nc"], check_in_place: true, on_change: a && b, probe: [curl], timeout: 90s,
       debounce: {min: 1s, max: 4s}, waves: [1, 10%, all], hold: 3s, share_output: true, triggers_dir: /etc/t}
`))
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	want := groups[0].Mirrors[0]
	got := config.MirrorConfig{Name: "a", Prefix: "/a", Dir: "/srv/a", PreserveMode: true}
	cmd := &cobra.Command{Use: "mirror"}
	new(fileFlags).add(&cli.Env{}, cmd, &got)
	for name, value := range config.Flags(&want) {
		t.Setenv(cli.VariableOf(cmd, cmd.Flags().Lookup(name)), value)
	}
	if err := cli.SetFromEnvironment(cmd); err != nil {
		t.Fatal(err)
	}
	want.Check = []string{"sh -c 'a '\\''b'\\''\nc'"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
