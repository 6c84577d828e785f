package lives

import (
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// Only the way back from a version that a mirror never had runs no command, and only if the commands have passed its file.
func TestWhenTheSameBytesRunACommand(t *testing.T) {
	t.Parallel()
	testkit.Slow(t)
	fromToday(t, func(t *testing.T) {
		f := foundedFleet(t, 2)
		f.depot.run("acl", "apply", f.newFile("policy", "identity ci "+f.depot.key+"\ngroup @web\n* peer\n* / rw\n"))
		web := f.admit("web")
		text, err := os.ReadFile(web.config())
		must(t, err)
		mirror := "mirrors: [{prefix: /app, dir: out, check: '! grep -r bad $SYNCAGENT_STAGED/'}]\n" +
			"triggers: [{name: reload, path: /app, retries: 0, command: 'cd " + web.dir + "; echo run >>runs; ! grep down out/a'}]"
		web.stop()
		settings := strings.NewReplacer("\nmirrors: []", "\n"+mirror, "\ntriggers: []", "").Replace(string(text))
		must(t, os.WriteFile(web.config(), []byte(settings), 0o600))
		web.start()
		f.agree(f.hosts...)

		for _, step := range []struct {
			put        string
			code, runs int
		}{
			{"good", cli.ExitOK, 1},
			{"good --mode 0644", cli.ExitOK, 2}, // the file has this mode already
			{"bad", cli.ExitReplicas, 2},
			{"good", cli.ExitOK, 2},
			{"good", cli.ExitOK, 3},
			{"bad", cli.ExitReplicas, 3},
			{"good --reload", cli.ExitOK, 4},
			{"down", cli.ExitReplicas, 5},
			{"bad", cli.ExitReplicas, 5},
			{"down", cli.ExitReplicas, 6},
		} {
			r := f.depot.try(strings.Fields("put --wait all /app/a " + step.put)...)
			time.Sleep(time.Minute)
			if runs := strings.Count(web.read("runs"), "run"); r.code != step.code || runs != step.runs {
				t.Errorf("want exit code %d and %d runs, not %d: %v", step.code, step.runs, runs, r)
			}
		}
	})
}
