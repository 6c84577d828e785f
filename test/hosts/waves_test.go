package hosts

import (
	"flag"
	"testing"
	"time"
)

var long = flag.Bool("long", false, "also run the tests that take minutes each")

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
