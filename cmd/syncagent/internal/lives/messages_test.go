package lives

import (
	"context"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

func TestWaitNamesTheFullNameOfAHost(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		for _, hosts := range []string{"all", "shop0"} {
			s.hub.try("put", "/hosts/shop0/app.ini", "own", "--wait", hosts, "--for", "mirrored").
				expect(t, cli.ExitReplicas, `full name of a host, not for shop0: did you mean /hosts/shop0-\w+/app.ini`)
		}
	})
}

func TestLeavingAGroupNamesTheFilesThatGo(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		sign := func(args ...string) result {
			return s.hub.try(append(args, "--admin-key", filepath.Join(s.dir, "fleet", "admin.key"))...)
		}
		s.hub.run("put", "/backends/a", "10.0.0.1", "--ttl", "1h")
		s.hub.run("put", "/templates/needs", `{{ key "/backends/a" }}`)
		s.hub.run("put", "/templates/lists", `backends {{ range ls "/backends" }}{{ .Value }}{{ end }}`)
		s.hub.run("put", "/templates/fixed", "text")
		text := "\"@lb\":\n  templates:\n"
		for _, name := range []string{"needs", "lists", "fixed"} {
			text += strings.ReplaceAll("    - {name: NAME, source: /templates/NAME, from_store: true, destination: /etc/NAME.cfg}\n", "NAME", name)
		}
		sign("acl", "admit", "shop0", "--group", "@lb").expect(t, cli.ExitOK, "")
		sign("services", "apply", s.newFile("services", text)).expect(t, cli.ExitOK, "published")

		policy := regexp.MustCompile(`group +@lb.*`).ReplaceAllString(s.hub.run("acl", "show").stdout+"\n", "")
		left := sign("acl", "apply", s.newFile("policy", policy), "--drop")
		left.expect(t, cli.ExitOK, `will be removed there: /etc/needs.cfg\n`)
		left.expect(t, cli.ExitOK, `will lose their values with a TTL there.*: /etc/lists.cfg\n`)
		if strings.Count(left.stderr, "/etc/fixed.cfg") != 1 { // in the name of its service
			t.Errorf("a file without a TTL stays: %v", left)
		}
	})
}

func TestInterruptionSaysWhatGoesOn(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		interrupted := func(args ...string) result {
			ctx, interrupt := context.WithCancel(context.Background())
			defer interrupt()
			defer time.AfterFunc(3*time.Second, interrupt).Stop()
			return s.hub.tryUntil(ctx, args...)
		}
		interrupted("rollout", "start", "/app/file", "--from", s.publicFile("file", "second"), "--hold", "1m").
			expect(t, cli.ExitInterrupted, "`syncagent rollout continue /app` .*`syncagent rollout stop /app`")

		const goesOn = "interrupted: the change is stored, and goes on .*\nhint: `syncagent hosts "
		s.shops[0].stop()
		interrupted("put", "/conf/a/one", "1", "--wait=all").expect(t, cli.ExitInterrupted, goesOn+"/conf/a/one`")
		interrupted("mv", "/conf/a/one", "/conf/b/one", "--wait=all").expect(t, cli.ExitInterrupted, goesOn+"/conf`")
	})
}
