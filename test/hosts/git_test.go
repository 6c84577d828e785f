package hosts

import (
	"testing"

	"syncagent/internal/test/testkit"
)

// TestGit types the page on the guide's fleet, from the admin's machine.
func TestGit(t *testing.T) {
	testkit.Slow(t)
	r := network(t, 6, 0)
	readGuide(r)
	moveAdminKey(r)
	r.run("admin", `syncagent services show | sed '/name: nginx$/a\      hold: 2s' | syncagent services apply - --wait all`)

	const (
		serials = `{ syncagent acl show; syncagent services show; } | grep 'serial '; syncagent history /config/nginx/conf.d/site.conf`
		equal   = "admin: syncagent plan infra/deploy.yaml --key-file review.key\n"
	)
	serves := func(word string) string { return onEach(threeHosts, "curl -sSk https://localhost/ | grep "+word) }
	r.read("docs/git.md",
		example{begins: "mkdir -p infra", on: "admin"},
		example{
			begins: "syncagent id new review", on: "admin",
			then: equal + "admin: ! syncagent get /config/nginx/tls/www.key --key-file review.key\nadmin: syncagent get /config/nginx/tls/www.key",
		},
		example{begins: "printf 'group @reports", on: "admin"},
		example{begins: "admin$ syncagent plan", then: serves("welcome")},
		example{begins: "admin$ syncagent apply", then: serves("bonjour") + equal + "admin: syncagent acl can web3 read /reports"},
		example{begins: "admin$ sed -i 's/listen/lissten/'", then: serves("bonjour")},
		example{begins: "sed -i 's/lissten/listen/'", on: "admin", then: equal},
		example{begins: "syncagent get /syncagent/deploys", on: "admin"},
		example{begins: "syncagent services edit", on: "admin", with: withEditor("sed -i 's/hold: 2s/hold: 3s/'")},
		example{begins: "admin$ syncagent plan", then: "admin: syncagent apply infra/deploy.yaml --key-file deploy.key && syncagent services show | grep 'hold: 3s'"},
		example{begins: "syncagent apply infra/deploy.yaml --key-file deploy.key --overwrite", on: "admin", then: equal},
		example{begins: "syncagent save", on: "admin", then: equal},
	)

	before := r.run("admin", serials)
	r.run("admin", "SYNCAGENT_ADMIN_KEY=/none syncagent apply infra/deploy.yaml --key-file deploy.key")
	if after := r.run("admin", serials); after != before {
		t.Errorf("an apply with nothing to do has changed\n%s\nto\n%s", before, after)
	}
}
