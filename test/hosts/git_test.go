package hosts

import (
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// TestGit types the page on the guide's fleet, from the admin's machine. That machine also serves a second fleet, and once both are set
// up, it logs in to no host.
func TestGit(t *testing.T) {
	testkit.Slow(t)
	r := network(t, 6, 0)
	readGuide(r)
	moveAdminKey(r)
	r.run("admin", `syncagent services show | sed '/name: nginx$/a\      hold: 2s' | syncagent services apply - --wait all`)
	r.run("admin", withoutAdminKey)
	addStaging(r)

	const (
		serials = `{ syncagent acl show; syncagent services show; } | grep 'serial '; syncagent history /config/nginx/conf.d/site.conf`
		job     = "SYNCAGENT_CONFIG=fleet/keyless.yaml syncagent"
		staging = " --config staging/client.yaml"
		equal   = "admin: syncagent plan infra/deploy.yaml --key-file review.key\n"
	)
	serves := func(word string) string { return onEach(threeHosts, "curl -sSk https://localhost/ | grep "+word) }
	r.read("docs/git.md",
		example{begins: "mkdir -p infra", on: "admin"},
		example{
			begins: "syncagent id new review", on: "admin",
			then: equal + "admin: ! syncagent get /config/nginx/tls/www.key --key-file review.key\n" +
				"admin: syncagent get /config/nginx/tls/www.key --key-file deploy.key && exit 1 || test $? = 4\nadmin: syncagent get /config/nginx/tls/www.key\n" +
				"web1: journalctl -u syncagent | grep 'private read.*admin.*/config/nginx/tls/www.key'",
		},
		example{begins: "printf 'group @reports", on: "admin"},
		example{begins: "admin$ syncagent plan", then: serves("welcome")},
		example{begins: "admin$ syncagent apply", then: serves("bonjour") + equal + "admin: syncagent acl can web3 read /reports"},
		example{begins: "admin$ sed -i 's/listen/lissten/'", then: serves("bonjour")},
		example{begins: "sed -i 's/lissten/listen/'", on: "admin", with: map[string]string{"syncagent": job}, then: equal},
		example{begins: "syncagent get /syncagent/deploys", on: "admin"},
		example{begins: "syncagent services edit", on: "admin", with: withEditor("sed -i 's/hold: 2s/hold: 3s/'")},
		example{begins: "admin$ syncagent plan", then: "admin: syncagent apply infra/deploy.yaml --key-file deploy.key && syncagent services show | grep 'hold: 3s'"},
		example{begins: "syncagent apply infra/deploy.yaml --overwrite", on: "admin", then: equal},
		example{begins: "syncagent save", on: "admin", then: equal},
		example{
			begins: "{ grep '^network:'", on: "admin",
			then: "admin: curl -sSk https://web4/ | grep 'bonjour from web4'\nadmin: syncagent plan infra/staging.yaml" + staging + "\n" + equal,
		},
		example{begins: "admin$ syncagent apply infra/staging.yaml"},
	)

	before := r.run("admin", serials)
	r.run("admin", job+" apply infra/deploy.yaml --key-file deploy.key")
	if after := r.run("admin", serials); after != before {
		t.Errorf("an apply with nothing to do has changed\n%s\nto\n%s", before, after)
	}
	theNight(r)
	commitRecipe(r)
}

// commitRecipe makes one commit of the recipe for templates, by the table in "Follow a recipe".
func commitRecipe(r *reader) {
	r.t.Helper()
	block := func(begins string) string { return typedAgain(r.t, "docs/templates.md", begins) }
	files, _, _ := strings.Cut(block("mkdir -p templates"), "syncagent import templates /config/templates --mode keep")
	services := withEntry(r.run("admin", "cat infra/services.yaml"), block("  templates:\n    - name: status"))
	r.run("admin", "cd infra\n"+files+
		"cat >>policy.txt <<'END'\n"+block("@hosts /monitoring")+"review /config/templates read\nEND\n"+
		"cat >services.yaml <<'END'\n"+services+"END\n"+
		"echo '  - {dir: templates, prefix: /config/templates, mode: keep}' >>deploy.yaml")
	r.run("admin", "syncagent apply infra/deploy.yaml; syncagent plan infra/deploy.yaml --key-file review.key")
	r.run("web2", "curl -sS web3:8081 | grep Forbidden")
}

// addStaging makes web4 a fleet of its own, as the guide does up to its services, and types the manual for two fleets.
func addStaging(r *reader) {
	r.t.Helper()
	alone := strings.NewReplacer("--peer web1 --peer web2", "--peer web4", "web1 web2", "web4", "web1", "web4")
	setUp := func(page, begins string) { r.run("web4", alone.Replace(typedAgain(r.t, page, begins))) }
	setUp(guide, "syncagent init --fleet")
	setUp(guide, "syncagent services enable")
	r.host("web4").soon("syncagent hosts | grep '^web4.* ok'")
	setUp(guide, "syncagent acl admit")
	setUp(guide, "mkdir -p nginx")
	setUp(remotePage, "syncagent cert server")

	const copies = "scp -rp root@web4:fleet staging"
	r.readBetween(remotePage, "Work with two fleets", "Use ssh",
		example{ // these hosts have no sshd
			begins: copies, on: "admin", with: map[string]string{copies: ""},
			before: "lab: cp -rp /mnt/web4/root/root/fleet /mnt/" + outside + "/root/root/staging",
			then:   "admin: syncagent get /config/db-host --config staging/client.yaml | grep db.staging",
		},
		example{
			begins: "admin$ syncagent rm", before: "admin: syncagent put /config/db-host db.production --if-absent",
			then: "admin: syncagent get /config/db-host | grep db.production",
		},
	)
}
