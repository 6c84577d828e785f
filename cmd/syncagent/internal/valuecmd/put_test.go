package valuecmd

import (
	"path/filepath"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/cmd/syncagent/internal/writer"
)

// The options alone say what a command does, and none of them stays for the next one.
func TestWriteOptionsAreOfOneCommand(t *testing.T) {
	t.Parallel()
	env := cliOf(t, clitest.NewAgent())
	for _, test := range []struct {
		options writer.Options
		exit    int
	}{
		{writer.Options{Wait: "all"}, cli.ExitReplicas}, // the fake knows no other hosts
		{writer.Options{Stage: "mirrored"}, cli.ExitUsage},
		{writer.Options{Key: filepath.Join(t.TempDir(), "missing")}, cli.ExitError},
		{writer.Options{}, cli.ExitOK},
	} {
		exit := cli.ExitOK
		err := runPut(t.Context(), env, []string{"/a", "value"}, putOptions{Options: test.options})
		if err != nil {
			exit = cli.ExitCode(cli.Classify(t.Context(), err))
		}
		if exit != test.exit {
			t.Errorf("%+v: exit code %d, want %d: %v", test.options, exit, test.exit, err)
		}
	}
}
