package lives

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

// A rival policy arrives right after the agent has taken that of the command.
func TestPolicyChangeThatLosesARaceFails(t *testing.T) {
	for _, command := range []string{"acl admit", "acl apply", "apply"} {
		t.Run(command, func(t *testing.T) {
			withDeployers(t, "", func(d *deployers) {
				adminKey := "--admin-key=" + filepath.Join(d.dir, "fleet", "admin.key")
				line := func(name string) string {
					return strings.TrimSpace(d.ann.run("id", "new", name, "--out", filepath.Join(d.dir, name+".key")).stdout)
				}
				policy, deploy := filepath.Join(d.dir, "policy.txt"), filepath.Join(d.dir, "deploy.yaml")
				loser := line("loser")
				must(d.t, os.WriteFile(policy, []byte(d.ann.run("acl", "show").stdout+"\n"+loser+"\n"), 0o600))
				must(d.t, os.WriteFile(deploy, []byte("policy: policy.txt\n"), 0o600))

				d.bob.run("peers", "pause")
				for _, name := range []string{"first", "second"} { // the higher serial wins
					d.bob.run("acl", "admit", line(name), "--group=", adminKey)
				}
				meetsRival := transport(func(r *http.Request) (*http.Response, error) {
					answer, err := d.ann.RoundTrip(r)
					if strings.HasSuffix(r.URL.Path, "Policy/Apply") {
						d.bob.try("peers", "resume")
						time.Sleep(20 * time.Second)
					}
					return answer, err
				})
				args := map[string][]string{"acl admit": {loser, "--group="}, "acl apply": {policy}, "apply": {deploy}}[command]
				r := <-d.ann.begin(meetsRival, append(append(strings.Fields(command), adminKey), args...)...)
				d.want(r, cli.ExitPrecondition, "another policy was made at the same time")
			})
		})
	}
}
