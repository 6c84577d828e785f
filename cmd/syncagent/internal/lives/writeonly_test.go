package lives

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// A host that may not read a path gets the verdict on what it has written or relayed, without the output of the command.
func TestHostThatMayNotReadLearnsWhetherItsVersionHasPassed(t *testing.T) {
	t.Parallel()
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		f := foundedFleet(t, 4)
		keyFile := filepath.Join(f.dir, "job.key")
		key := decode[identity](t, f.depot.run("id", "new", "job", "--out", keyFile, "-o", "json"))[0].Key
		rules := fmt.Sprintf("identity ci %s\nidentity job %s\ngroup @web\ngroup @writer\ngroup @gate\n", f.depot.key, key) +
			"ci peer\nci / rw\njob /certs write\n@web peer\n@web /certs read\n@writer peer\n@writer /certs write\n@gate peer\n"
		f.depot.run("acl", "apply", f.newFile("policy", rules))
		web, writer, gate := f.admit("web"), f.admit("writer"), f.admit("gate")
		text, err := os.ReadFile(web.config())
		must(t, err)
		mirror := `mirrors: [{prefix: /certs, dir: out, share_output: true, splay: 40s, on_change: '! grep -r bad ` + web.dir + `/out'}]`
		web.stop()
		must(t, os.WriteFile(web.config(), []byte(strings.Replace(string(text), "\nmirrors: []", "\n"+mirror, 1)), 0o600))
		web.start()
		f.agree(f.hosts...)

		for h, flags := range map[*host][]string{writer: nil, gate: {"--key", keyFile}} {
			put := func(value string) result {
				return h.try(append([]string{"put", "/certs/web", value, "--mode", "0644", "--wait", "all"}, flags...)...)
			}
			r := put("bad-secret")
			if r.code != cli.ExitReplicas || !strings.Contains(r.stderr, "failed on web") || strings.Contains(r.stderr, "secret") {
				t.Errorf("%s, a refused value: %v", h.name, r)
			}
			if r := put("good"); r.code != cli.ExitOK || web.read("out/web") != "good" {
				t.Errorf("%s, a good value after it: %v", h.name, r)
			}
		}
	})
}
