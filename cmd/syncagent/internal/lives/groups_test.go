package lives

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// expect fails unless a command has ended with this code, and has printed a match of the pattern on standard error.
func (r result) expect(t *testing.T, code int, pattern string) {
	t.Helper()
	if r.code != code || !regexp.MustCompile(pattern).MatchString(r.stderr) {
		t.Fatalf("want exit code %d and %q: %v", code, pattern, r)
	}
}

func TestGroupWithServicesIsRenamedInSteps(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		sign := func(args ...string) result {
			return s.hub.try(append(args, "--admin-key", filepath.Join(s.dir, "fleet", "admin.key"))...)
		}
		edited := func(from, to string) string {
			return s.newFile("policy", regexp.MustCompile(from).ReplaceAllString(s.hub.run("acl", "show").stdout+"\n", to))
		}
		publish := func(groups ...string) {
			text := ""
			for _, group := range groups {
				text += `"` + group + `": {mirrors: [{name: site, prefix: /site, dir: /srv/site, include: [site?.conf]}]}` + "\n"
			}
			sign("services", "apply", s.newFile("services", text)).expect(t, cli.ExitOK, "published")
		}
		const quiet = `^syncagent: policy with serial`

		sign("acl", "admit", "shop0", "--group", "@web").expect(t, cli.ExitOK, "")
		publish("@web")
		const loss = `shop0\S* would leave @web and lose its mirror site \(/site -> /srv/site\)`
		s.hub.try("acl", "diff", edited("@web", "@shop")).expect(t, cli.ExitOK, loss)
		sign("acl", "apply", edited("@web", "@shop"), "--keep").expect(t, cli.ExitPrecondition, "to rename a group")
		sign("acl", "revert", "1").expect(t, cli.ExitPrecondition, loss)
		sign("acl", "apply", edited(`group +@web(.*)`, "$0\ngroup @shop$1")).expect(t, cli.ExitOK, "")
		publish("@shop")
		sign("acl", "apply", edited(`group +@web.*`, "")).expect(t, cli.ExitOK, quiet)
		sign("acl", "apply", edited("@shop", "@web"), "--drop").expect(t, cli.ExitOK, "would leave @shop")

		publish("@hosts")
		sign("acl", "apply", edited("@hosts", "@all")).expect(t, cli.ExitPrecondition, `(?s)shop1.*group of an invitation`)
		sign("acl", "apply", edited(`(?m)^serial.*`, "$0\ngroup @all\n@all peer\n@all / rw\ncn:grafana /site read")).expect(t, cli.ExitOK, "")
		publish("@hosts", "@all")
		moved := sign("acl", "apply", edited("/@hosts/", "/@all/"))
		if moved.code != cli.ExitOK || strings.Contains(moved.stderr, "lose its") {
			t.Fatal(moved)
		}

		readers := s.hub.run("acl", "can", "read", "/site/x").stdout
		writers := s.hub.run("acl", "can", "write", "/site/x").stdout
		if readers != "cn:grafana\n"+writers || len(strings.Fields(writers)) != len(s.hosts) {
			t.Errorf("these may read:\n%s\nthese may write:\n%s", readers, writers)
		}

		s.hub.run("put", "/syncagent/services/@all", "damaged")
		s.hub.try("hosts").expect(t, cli.ExitOK, "not known which hosts run the services")
		const unread = "cannot tell which services.*@all: it is not signed"
		sign("acl", "apply", edited("@all", "@rest")).expect(t, cli.ExitPrecondition, unread)
		sign("acl", "apply", edited("@all", "@rest"), "-y").expect(t, cli.ExitOK, unread)
	})
}
