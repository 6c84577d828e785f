package machines

import (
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

	t.Log("no host registers")
	register("ttl: 1m, probe: 'false'")
	r.expect("apply", cli.ExitReplicas, "none of them has registered", "registration db: its probe fails")

	t.Log("later deploys do not wait for it")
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
