package hosts

import (
	"flag"
	"strings"
	"testing"
	"time"
)

var long = flag.Bool("long", false, "also run the tests that take minutes each")

// TestWaves publishes a broken site of nginx by a plain put on one of five hosts: one refuses it, four never show it and say why, and
// the repaired one gets everywhere.
func TestWaves(t *testing.T) {
	r := network(t, 5, 5)
	r.run("web1", writable+`
sed -i 's|/srv/conf|/srv|' /etc/systemd/system/syncagent.service.d/mirrors.conf
install -d -o syncagent -g syncagent /srv/app
ln -s /bin/true /usr/local/bin/reload-app
systemctl daemon-reload; systemctl restart syncagent`)
	shows := func(text string) (all string) {
		for host := range r.hosts {
			all += host + ": curl -sS " + host + ":81 | grep " + text + "\n"
		}
		return all
	}
	// The order of the hosts follows from their keys, so another one is first in each network. The page calls it web1.
	first := func(block string) string {
		name := strings.Fields(r.host("web2").must("syncagent hosts 2>/dev/null | grep '^web.*mirror-incomplete'"))[0]
		return strings.NewReplacer("web1", name, name, "web1").Replace(block)
	}
	r.read("docs/rollouts.md",
		example{begins: "echo 'server", on: "web2"},
		example{begins: "syncagent mirror", on: "web1 web2 web3 web4 web5", then: shows("first")},
		example{begins: "echo 'server", on: "web3", then: shows("good")},
		example{begins: "mirrors:", on: "web1", then: "web1: syncagent status | grep /srv/app"},
		example{
			begins: "syncagent put", on: "web4",
			then: "web2: syncagent hosts >hosts; [ $(grep -c mirror-incomplete hosts) = 1 ] && [ $(grep -c mirror-held hosts) = 4 ]\n" + shows("good"),
		},
		example{begins: "web2$ syncagent hosts", adapt: first},
		example{begins: "web1$ syncagent status", adapt: first},
		example{begins: "web2$ syncagent history"},
		example{begins: "echo 'server", on: "web5", then: "web2: syncagent hosts >hosts; ! grep alarm hosts\n" + shows("repaired")},
		example{
			begins: "web2$ syncagent rollout", then: shows("rolled"),
			before: "web2: mkdir -p nginx/conf.d; echo 'server { listen 81; return 200 rolled; }' >nginx/conf.d/site.conf",
		},
	)
}

// TestWavesFromABuildHost publishes by mode push a site with a syntax error, then one that answers 500. Each reaches one of five hosts,
// also after a power cut of all. A sixth host joins with the good site, and the repair gets everywhere.
func TestWavesFromABuildHost(t *testing.T) {
	if !*long {
		t.Skip("takes five minutes: -long")
	}
	r, web := network(t, 7, 7), []string{"web1", "web2", "web3", "web4", "web5"}
	const follow = `syncagent mirror /config/nginx /etc/nginx --service nginx --check 'nginx -t' --on-change 'systemctl reload-or-restart nginx' ` +
		`--probe 'curl -fsS http://localhost:81/' --waves 1,10%,all`
	build := func(site string) {
		r.run("web7", "mkdir -p /srv/site/conf.d; echo 'server { "+site+" }' >/srv/new; mv /srv/new /srv/site/conf.d/site.conf")
	}
	allServe := func(text string) {
		for _, name := range web {
			r.host(name).soon("curl -fsS localhost:81 | grep " + text)
		}
	}
	stopped := func(why string) {
		t.Log(r.host("web7").soon(`syncagent hosts >hosts || true; syncagent hosts /config/nginx/conf.d/site.conf >why || true; cat hosts why
[ $(grep -c mirror-incomplete hosts) = 1 ] && [ $(grep -c mirror-held hosts) = 4 ] && [ $(grep -c 'stopped it.*` + why + `' why) = 4 ]`))
		allServe("good")
	}
	build("listen 81; return 200 good;")
	r.run("web7", "syncagent mirror /config/nginx /srv/site --mode push --service site")
	for _, name := range web {
		r.host(name).soon("syncagent get /config/nginx/conf.d/site.conf")
		r.run(name, follow)
	}
	allServe("good")

	build("lissten 81;")
	stopped("check")
	build("listen 81; return 500;")
	stopped("probe")
	for _, h := range r.hosts {
		h.stop()
	}
	for _, name := range []string{"web5", "web4", "web3", "web2", "web1", "web6", "web7"} {
		if err := r.host(name).boot(); err != nil {
			t.Fatal(err)
		}
	}
	stopped("probe")

	r.run("web6", follow)
	web = append(web, "web6")
	allServe("good")
	build("listen 81; return 200 better;")
	began := time.Now()
	allServe("better")
	t.Logf("the repair took %s", time.Since(began).Round(time.Second))
}
