package hosts

import (
	"slices"
	"testing"
	"time"
)

func TestTemplates(t *testing.T) {
	r := network(t, 2, 2)
	r.read("docs/templates.md",
		example{begins: "mkdir -p /etc/syncagent/templates", on: "web1", then: "web2: curl -sS web1 | grep Forbidden"},
		example{begins: "syncagent put /allowed", on: "web2", then: "web2: curl -sS web1 | grep 'Welcome to nginx'"},
		example{
			begins: "templates:", on: "web2", then: "web2: grep 'port.*5432' /srv/conf/app.json",
			before: "web2: " + writable + "; mkdir -p /etc/syncagent/templates; syncagent put /app/port 5432; echo '{\"port\": {{ key \"app/port\" }}}' >/etc/syncagent/templates/app.json",
		},
		example{begins: "syncagent render", on: "web1", before: "web1: echo 'port={{ key \"app/port\" }}' >app.tmpl", then: "web1: grep port=5432 /etc/app.conf"},
		example{begins: "echo 'Welcome", on: "web1", then: "web1: grep 'Welcome to this host' /etc/motd"},
		example{
			begins: "syncagent put /defaults", on: "web1 web2",
			then: "web1: grep 'workers = 4' /etc/workers.conf\nweb2: grep 'workers = 16' /etc/workers.conf\n" +
				"web2: syncagent rm -f /hosts/web2/workers; grep 'workers = 4' /etc/workers.conf",
		},
	)
}

// balancers are the hosts of TestBackends that run haproxy.
type balancers struct {
	*reader
	names []string
}

// want waits until each running haproxy has exactly these backends.
func (b balancers) want(backends string) {
	b.t.Helper()
	const listed = `curl -fsS 'http://127.0.0.1:8404/;csv' | awk -F, '$1 == "web" && $2 !~ /END$/ { print $2 }' | xargs`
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

// TestBackends: all three hosts are balancers, and web2 and web3 are backends too. web3 comes from a setup with one file.
func TestBackends(t *testing.T) {
	const (
		edit    = "syncagent edit /config/haproxy/haproxy.cfg --wait all --for triggered"
		oneFile = `syncagent get /config/haproxy/haproxy.cfg >one
printf 'backend web\n{{ range ls "backends/web" }}server {{ .Key }} {{ .Value }}\n{{ end }}' >>one
install -D -m 644 one /etc/syncagent/templates/haproxy.cfg
syncagent render /etc/syncagent/templates/haproxy.cfg /etc/haproxy/haproxy.cfg --service haproxy --on-change 'systemctl reload haproxy' --rollback --waves 1,all
`
	)
	r := network(t, 3, 3)
	steps := ""
	step := func(block string) string {
		steps += block
		return block
	}
	r.read("docs/backends.md",
		rules("@hosts"),
		example{begins: "address=", on: "web2 web3", then: "web1: syncagent ls /backends/web --count | grep -x 2"},
		example{begins: "web1$ syncagent ls"},
		example{begins: "syncagent put /config/haproxy", on: "web1"},
		example{begins: "[ -e /etc/haproxy/backends.cfg ]", on: "web1 web2", adapt: step},
		example{begins: "mkdir -p /etc/syncagent/templates", on: "web1 web2", adapt: step},
		example{
			begins: "syncagent render /config", on: "web1 web2", adapt: step, then: "web1: curl -sS localhost:8080 | grep 'Welcome to nginx'",
			with: map[string]string{"--waves": "--hold 3s --waves", "--on-change '": "--on-change 'cat /etc/haproxy/haproxy.cfg >>/etc/haproxy/loaded; "},
		},
		example{
			begins: edit, on: "web1", with: map[string]string{"syncagent": "EDITOR='sed -i s/30s/40s/' syncagent"},
			then: "web2: grep 40s /etc/haproxy/haproxy.cfg",
		},
		example{begins: "systemctl stop", on: "web3"},
		example{begins: "syncagent services remove", on: "web3", adapt: func(block string) string { return oneFile + block + steps }},
	)
	b := balancers{r, []string{"web1", "web2", "web3"}}
	b.want("web2")

	// A wrong address stays out, and holds up no other backend.
	r.run("web1", "syncagent put /backends/web/closed 10.77.0.2:81 --ttl 10m")
	r.host("web1").soon("syncagent status | grep 'port 81'")
	b.add("blue", "blue web2")
	r.run("web1", "syncagent rm /backends/web/closed")

	// A rolling deployment.
	r.run("web2", "systemctl stop register-web")
	b.add("green1", "blue green1")
	r.run("web1", "syncagent rm /backends/web/blue")
	b.add("green2", "green1 green2")

	// A setting that only the probe finds reaches one balancer.
	r.run("web1", `EDITOR="sed -i '/bind :8080/a http-request deny'" `+edit+" || [ $? = 7 ]")
	first := b.which("grep deny /etc/haproxy/loaded")
	if len(first) != 1 {
		t.Fatalf("the bad setting was loaded on %v", first)
	}
	r.host(first[0]).soon("syncagent status | grep 'the probe failed'")

	// Backends pass a typo.
	r.run("web1", "EDITOR='sed -i s/deny/typo/' "+edit+" || [ $? = 7 ]")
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
}
