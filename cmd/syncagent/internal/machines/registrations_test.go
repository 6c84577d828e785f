package machines

import (
	"bytes"
	"fmt"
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
	edit := r.hosts[0].command("services", "edit", "--wait", "all", "--timeout", "3s")
	edit.Env = append(edit.Env, "VISUAL=true", "EDITOR=true")
	if says, _ := edit.CombinedOutput(); !bytes.Contains(says, []byte("none of them has registered")) {
		t.Errorf("an edit without a change says: %s", says)
	}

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
