package machines

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

func TestRegistrationsOnSickHosts(t *testing.T) {
	testkit.Slow(t)
	r := newRepository(t)
	r.write("app/conf", "any")
	register := func(settings string) {
		r.serve(fmt.Sprintf(`registrations: [{name: db, path: "/db/{self}", text: up, %s}]`, settings))
	}
	const onlyA = `probe: 'test $HOST = a'`

	t.Log("no host registers, also when the command is repeated")
	register("ttl: 1m, probe: 'false'")
	r.expect("apply", cli.ExitReplicas, "none of them has registered", "registration db: its probe fails")
	r.expect("apply --timeout 3s", cli.ExitReplicas, "none of them has registered")
	for _, words := range [][]string{{"edit"}, {"apply", filepath.Join(r.top, "repo/services.yaml")}} {
		again := r.hosts[0].command(slices.Concat([]string{"services"}, words, []string{"--wait", "all", "--timeout", "3s"})...)
		again.Env = append(again.Env, "VISUAL=true", "EDITOR=true")
		if says, err := again.CombinedOutput(); err == nil || !bytes.Contains(says, []byte("none of them has registered")) {
			t.Errorf("services %s without a change gives %v: %s", words[0], err, says)
		}
	}

	t.Log("a deploy of something else does not wait for it")
	r.write("app/conf", "other")
	r.expect("apply", cli.ExitOK)

	t.Log("one host is enough")
	register("ttl: 1m, " + onlyA)
	r.expect("apply", cli.ExitOK)

	t.Log("a replica accepts a role")
	register("ttl: 2m, probe_selects_role: true, " + onlyA)
	r.expect("apply", cli.ExitOK)

	t.Log("the primary refuses a typo")
	register("ttl: 2m, probe_selects_role: true, probe: 'false'")
	r.expect("apply", cli.ExitReplicas, "registration db: its probe fails.*while the probe before it passes")
	if _, listed := r.hosts[0].run("", "ls", "/db"); listed != "/db/a\n" {
		t.Errorf("the list is %q", listed)
	}
}

// The host is a balancer and its only backend, and one of its services cannot pass without the list.
func TestLateHostFillsTheListThatItsServicesNeed(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	f.do("put", "/t/list", `{{ range safeLs "web" }}{{ .Value }}{{ end }}`)
	f.do("put", "/t/conf", "settings")
	file := filepath.Join(f.top, "services.yaml")
	must(t, os.WriteFile(file, []byte(strings.ReplaceAll(`"@green":
  registrations:
    - {name: web, path: "/backends/web/{self}", text: up, ttl: 1m, probe: 'true'}
  templates:
    - {name: list, source: /t/list, from_store: true, prefix: /backends, destination: 'SRV/list'}
    - {name: conf, source: /t/conf, from_store: true, destination: 'SRV/conf', on_change: 'true', probe: 'grep up $HOME/srv/list', hold: 100ms, timeout: 5s}
`, "SRV", f.top+"/{self}/srv")), 0o600))
	f.do("services", "apply", file)
	must(t, os.WriteFile(f.top+"/policy", []byte(strings.Replace(f.do("acl", "show"), "@green spare", "@green spare b", 1)), 0o600))
	f.do("acl", "apply", f.top+"/policy")
	f.eventually(func() string {
		if text, _ := os.ReadFile(f.hosts[1].dir + "/state/memory.json"); !bytes.Contains(text, []byte(`"in_force_for":["@green"]`)) {
			return "the services are not in force"
		}
		return ""
	})
	if _, listed := f.hosts[1].run("", "ls", "/backends"); listed != "/backends/web/b\n" {
		t.Errorf("the list is %q", listed)
	}
}
