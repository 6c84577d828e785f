package hosts

import (
	"slices"
	"strings"
	"time"
)

// balancers are the hosts that run haproxy.
type balancers struct {
	*reader
	names []string
}

// want waits until each running haproxy has exactly these backends.
func (b balancers) want(backends string) {
	b.t.Helper()
	const listed = `curl -fsS 'http://127.0.0.1:8404/;csv' | awk -F, '$1 == "web" && $2 !~ /END$/ { sub(/-.*/, "", $2); print $2 }' | xargs`
	for _, name := range b.names {
		b.host(name).soon(listed + " | grep -x '" + backends + "'")
	}
}

// add registers a backend, and waits until the list is as wanted.
func (b balancers) add(backend, want string) {
	b.t.Helper()
	began := time.Now()
	b.run(b.names[0], "syncagent put /backends/web/"+backend+" 10.77.0.1:80 --ttl 10m")
	b.want(want)
	b.t.Logf("%s was listed on %v after %s", backend, b.names, time.Since(began).Round(100*time.Millisecond))
}

// which returns the balancers on which a script succeeds.
func (b balancers) which(script string) []string {
	return slices.DeleteFunc(slices.Clone(b.names), func(name string) bool {
		_, err := b.host(name).run(script)
		return err != nil
	})
}

const (
	storeTemplates = "syncagent import /usr/share/syncagent/haproxy"
	editSettings   = "syncagent edit /config/haproxy/haproxy.cfg --wait all"
)

// readBackends: web3 comes from a setup with one file, and splits it before it gets the entries.
func readBackends(r *reader) {
	const (
		page    = "docs/backends.md"
		oneFile = `syncagent get /config/haproxy/haproxy.cfg >one
printf 'backend web\n{{ range ls "backends/web" }}server {{ .Key }} {{ .Value }}\n{{ end }}' >>one
install -D -m 644 one /etc/syncagent/templates/haproxy.cfg
syncagent render /etc/syncagent/templates/haproxy.cfg /etc/haproxy/haproxy.cfg --service haproxy --on-change 'systemctl reload haproxy' --rollback --waves 1,all
`
		splitFile = `syncagent services remove haproxy
sed -n '/^backend web/,$p' /etc/haproxy/haproxy.cfg > /etc/haproxy/backends.cfg
sed -i '/^backend web/,$d' /etc/haproxy/haproxy.cfg
syncagent get /config/haproxy/arguments > /etc/default/haproxy
systemctl restart haproxy
`
		// haproxy then gets the signals of the reload and of the restart together, as on a busy host, and does not stop.
		starve = `kill -STOP "$(systemctl show --property=MainPID --value haproxy)"`
	)
	r.read(page,
		addRules("@hosts /backends"),
		r.entry("  registrations:"),
		r.addEntries("admin: syncagent ls /backends/web --count | grep -x 3"),
		example{begins: "admin$ syncagent ls"},
		example{begins: storeTemplates, on: "admin", then: "web3: syncagent get /config/haproxy/haproxy.cfg"},
		example{
			begins: "  templates:", then: onEach(threeHosts, "curl -sS localhost:8080 | grep 'Welcome to nginx'"),
			adapt: func(block string) string {
				r.run("web3", oneFile+splitFile)
				r.run("web2", starve)
				others, settings, _ := strings.Cut(block, "- name: haproxy\n")
				settings = strings.Replace(settings, "on_change: ", "on_change: cat /etc/haproxy/haproxy.cfg >>/etc/haproxy/loaded; ", 1)
				r.entries = append(r.entries, others+"- name: haproxy\n      hold: 3s\n"+settings)
				r.addEntriesAsLinked()
				return block
			},
		},
		example{
			begins: editSettings, on: "admin", with: map[string]string{"syncagent": "EDITOR='sed -i s/30s/40s/' syncagent"},
			then: "web2: grep 40s /etc/haproxy/haproxy.cfg",
		},
		example{begins: "syncagent registrations pause", on: "web1 web3"},
	)
	troubleBalancers(r)
}

func backendsDeliver(r *reader, hosts string) {
	balancers{r, strings.Fields(hosts)}.want(hosts)
	r.eachSoon(onEach(hosts, "grep 40s /etc/haproxy/haproxy.cfg; curl -sS localhost:8080 | grep 'Welcome to nginx'"))
}

// troubleBalancers begins with web2 as the only backend, and ends with all three.
func troubleBalancers(r *reader) {
	t, b := r.t, balancers{r, strings.Fields(threeHosts)}
	b.want("web2")

	// A wrong address stays out, and holds up no other backend.
	r.run("web1", "syncagent put /backends/web/closed 10.77.0.2:81 --ttl 10m")
	r.host("web1").soon("syncagent status | grep 'port 81'")
	b.add("blue", "blue web2")
	r.run("web1", "syncagent rm /backends/web/closed")

	// A rolling deployment.
	r.run("web2", "syncagent registrations pause web")
	b.add("green1", "blue green1")
	r.run("web1", "syncagent rm /backends/web/blue")
	b.add("green2", "green1 green2")

	// A setting that only the probe finds reaches one balancer.
	r.run("admin", `EDITOR="sed -i '/bind :8080/a http-request deny'" `+editSettings+" || [ $? = 7 ]")
	first := b.which("grep deny /etc/haproxy/loaded")
	if len(first) != 1 {
		t.Fatalf("the bad setting was loaded on %v", first)
	}
	r.host(first[0]).soon("syncagent status | grep 'the probe failed'")

	// Backends pass a typo.
	r.run("admin", "EDITOR='sed -i s/deny/typo/' "+editSettings+" || [ $? = 7 ]")
	b.add("green3", "green1 green2 green3")

	// When all backends have gone, the list stays until a new one comes.
	r.run("web1", "systemctl stop nginx; syncagent rm -r -y /backends/web")
	r.host("web2").soon("syncagent status | grep 'backends.cfg: incomplete'")
	b.want("green1 green2 green3")
	r.run("web1", "systemctl start nginx")
	b.add("red1", "red1")
	if loaded := b.which("grep -e deny -e typo /etc/haproxy/loaded"); !slices.Equal(loaded, first) {
		t.Errorf("bad settings were loaded on %v", loaded)
	}

	// Nobody waits for the balancer that goes first, and a backend that is not renewed leaves.
	r.run(first[0], "systemctl kill --signal=STOP syncagent; systemctl stop haproxy")
	b.names = slices.DeleteFunc(b.names, func(name string) bool { return name == first[0] })
	b.add("red2", "red1 red2")
	r.run(b.names[0], "syncagent put /backends/web/red1 10.77.0.1:80 --ttl 2s")
	b.want("red2")

	r.run(first[0], "systemctl kill --signal=CONT syncagent; systemctl start haproxy")
	r.each(onEach(threeHosts, "syncagent registrations resume web --timeout 1m"), r.run)
	r.host("admin").soon("syncagent rm -f /backends/web/red2 --wait all --for stored")
	r.run("admin", "EDITOR='sed -i /typo/d' "+editSettings)
}
