package hosts

import "strings"

// The pages with the details of mirrors are typed on the hosts of TestMirrors, because booting more hosts would cost more than
// all their examples.

// onlyMirror returns a line for example.before that makes this the only mirror in the agent of web1.
func onlyMirror(settings string) string {
	return "web1: cd /etc/syncagent; { cat as-written; echo 'mirrors: [{" + settings + "}]'; } >syncagent.yaml; syncagent reload\n"
}

// until returns a line for example.before that waits for a condition on web1.
func until(condition string) string {
	return "web1: for i in $(seq 450); do " + condition + " && exit; sleep 0.2; done; exit 1\n"
}

const (
	appMirror  = "name: app, prefix: /config/app, dir: /srv/app"
	waitOnWeb1 = " --wait web1 --for triggered\n"
)

func readMirrorRules(r *reader) {
	const wwwMirror = "name: www, prefix: /www, dir: /srv/www"
	r.run("web1", `mkdir www; touch www/{index.html,a,b,c}; syncagent import www /www; install -d -o syncagent -g syncagent /srv/www
syncagent put /config/shop/shop.ini old --wait all`)
	for name := range r.hosts {
		r.run(name, "syncagent mirror /config/shop /srv/shop --service shop --on-change true --waves 1,all --hold 1h")
	}
	// The order of the hosts follows from their keys. The page calls the first one web1.
	first := func(block string) string {
		name := strings.Fields(r.host("web1").soon("syncagent hosts /config/shop/shop.ini 2>/dev/null | grep -E '^web.* yes +yes'"))[0]
		return strings.NewReplacer("web1", name, name, "web1").Replace(block)
	}
	_, ofMirrors := troubleshooting(r.t)
	r.readText(troubleshootingPage, ofMirrors, []example{
		{
			begins: "web1$ syncagent rm -r", then: "web1: test -e /srv/www/index.html",
			before: onlyMirror(wwwMirror) + until("syncagent status | grep '/srv/www: ok, 4 files'"),
		},
		{begins: "web1$ syncagent mirror confirm", then: "web1: test ! -e /srv/www/index.html"},
		{
			begins: "web1$ syncagent mirror reset", then: "web1: ls /srv/www/{index.html,other}",
			// A running mirror could refill the directory before the other one is there.
			before: "web1: syncagent import www /www" + waitOnWeb1 + onlyMirror(appMirror) +
				"web1: cd /srv; mv www www.old; install -d -o syncagent -g syncagent www; touch www/other\n" +
				onlyMirror(wwwMirror) + until("syncagent status | grep mirror-halted"),
		},
		{begins: "web1$ syncagent hosts", before: "web1: syncagent put /config/shop/shop.ini new --wait all --for stored", adapt: first},
	})
}
