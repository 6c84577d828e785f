package hosts

import (
	"slices"
	"strings"
	"testing"
)

const guide = "docs/guide.md"

// TestReadme holds that the README's steps on hosts are the first ones of the guide, which TestGuide types.
func TestReadme(t *testing.T) {
	readme := blocksOf(t, "README.md")
	// .ci/run calls the targets of the first block, and compares the second with the demo. test/e2e starts the playground.
	for _, begins := range []string{"make demo", "# A network partition", "bin/syncagent playground"} {
		if len(readme) == 0 || !strings.HasPrefix(readme[0], begins) {
			t.Fatalf("README.md has no block that begins with %q, or not here", begins)
		}
		readme = readme[1:]
	}
	before := blocksOf(t, guide)
	before = before[:slices.Index(before, typedAgain(t, guide, "web1$ syncagent hosts"))]
	if !slices.Equal(readme, before) {
		t.Errorf("README.md starts a fleet with\n%q\nand the guide with\n%q", readme, before)
	}
}

// threeHosts are those of the guide.
const threeHosts = "web1 web2 web3"

// onEach returns the steps that run a script on some hosts.
func onEach(hosts, script string) (steps string) {
	for name := range strings.FieldsSeq(hosts) {
		steps += name + ": " + script + "\n"
	}
	return steps
}

// serve returns the step that asks the hosts for the guide's site. A wrong certificate fails it.
func serve(text string) string {
	return "web1: for host in " + threeHosts + "; do curl -sS --cacert nginx/tls/www.crt --connect-to ::$host https://www.example.com/ | " +
		`grep "` + text + ` from $host" || exit; done` + "\n"
}

// readGuide types the guide on three hosts without the package. It adds no step but the copy of the shared file.
func readGuide(r *reader) {
	r.t.Helper()
	onAll := func(script string) string { return onEach(threeHosts, script) }
	r.read(guide,
		example{begins: "apt install", on: threeHosts, before: onAll(fetched)},
		example{begins: "syncagent init --fleet", on: "web1"},
		example{begins: "install -m 0600 syncagent.yaml", on: "web2 web3", before: handOut("fleet/syncagent.yaml", "web2", "web3")},
		example{begins: "syncagent services enable", on: threeHosts},
		example{begins: "web1$ syncagent hosts"},
		example{begins: "syncagent acl admit", on: "web1", with: map[string]string{"web1 web2": "web1" + r.domain + " web2" + r.domain}},
		example{begins: "mkdir -p nginx", on: "web1"},
		example{begins: "cat > services.yaml", on: "web1"},
		example{begins: "web1$ curl", then: serve("hello") + onAll("! runuser -u nobody -- cat /etc/nginx/tls/www.key")},
		example{begins: "web1$ sed 's/listen", then: serve("hello") + onAll("! grep lissten /etc/nginx/conf.d/site.conf")},
		example{begins: "web1$ sed -i", then: serve("welcome")},
		example{begins: "web1$ sed 's/return", then: serve("welcome")},
		example{
			begins: "web1$ syncagent log", with: map[string]string{"undo ID": "undo " + lastChange},
			then: serve("welcome") + "web1: syncagent get /config/nginx/conf.d/site.conf | grep 'return 200'\nweb1: syncagent hosts | grep -c ' ok ' | grep -x 3",
		},
	)
}

// TestGuide types the guide on hardened hosts. The page on waves then continues on that fleet.
func TestGuide(t *testing.T) {
	r := network(t, 3, 0)
	r.harden()
	for _, h := range r.hosts { // each wait of the guide ends with a verdict, however long the probes of a busy machine take
		h.login += "export SYNCAGENT_TIMEOUT=10m\n"
	}
	readGuide(r)
	answered500 := 0
	for _, h := range r.hosts {
		if _, err := h.run(`grep '" 500 ' /var/log/nginx/access.log`); err == nil {
			answered500++
		}
	}
	if answered500 != 1 {
		t.Errorf("%d hosts have loaded the site that answers with an error, want only the canary", answered500)
	}
	r.run("web2", "syncagent put /secrets/db p --wait 2")
	r.run("web3", "syncagent get /secrets/db && exit 1 || test $? = 4")
	r.run("web3", "! syncagent put /config/nginx/conf.d/other.conf '# no'")

	// The order of the hosts follows from their keys, so another one is first in each network. The page calls it web1.
	first := func(block string) string {
		name := r.host("web2").soon("syncagent hosts 2>/dev/null | grep '^web.*mirror-incomplete'")[:len("web1")]
		return strings.NewReplacer("web1", name, name, "web1").Replace(block)
	}
	r.run("web1", "sed s/listen/lissten/ nginx/conf.d/site.conf | syncagent put /config/nginx/conf.d/site.conf -")
	r.host("web2").soon("syncagent hosts | grep mirror-incomplete")
	r.read("docs/rollouts.md",
		example{begins: "web2$ syncagent hosts", adapt: first, with: map[string]string{"nginx: ...": "nginx:..."}}, // long names wrap the line there
		example{begins: "web1$ syncagent status", adapt: first},
		example{begins: "web2$ syncagent history", with: map[string]string{"syncagent diff": "syncagent diff --reveal"}}, // the umask made the site private
		example{
			begins: "web1$ syncagent rollout", then: serve("rolled"),
			with:   map[string]string{"--steps web2": "--hold 1s --steps web2" + domain, "(web2)": "(web2" + domain + ")"},
			before: "web1: syncagent import nginx /config/nginx --wait all --for triggered; sed -i s/welcome/rolled/ nginx/conf.d/site.conf",
		},
	)
}
