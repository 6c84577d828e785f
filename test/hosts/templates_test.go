package hosts

import (
	"strings"
	"testing"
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
	)
}

// TestBackends: web1 is the balancer for web2 and web3. Once web3 is no backend any more, it becomes a second balancer.
func TestBackends(t *testing.T) {
	const serves = "web1: curl -sS localhost:8080 | grep 'Welcome to nginx'\n"
	r := network(t, 3, 3)
	r.read("docs/backends.md",
		rules("@hosts"),
		example{begins: "address=", on: "web2 web3", then: "web1: syncagent ls /backends/web --count | grep -x 2"},
		example{begins: "web1$ syncagent ls"},
		example{begins: "mkdir -p /etc/syncagent/templates", on: "web1", then: serves + "web1: grep 'server web3 10.77.0.3:80' /etc/haproxy/haproxy.cfg"},
		example{
			begins: "cat > /usr/local/bin/check-haproxy", on: "web1",
			then: `web1: syncagent put /backends/web/closed 10.77.0.2:81 --ttl 10m; syncagent status | grep 'port 81'
				web1: ! grep closed /etc/haproxy/haproxy.cfg
				web1: syncagent rm -f /backends/web/closed --wait web1 --for triggered
				web1: syncagent put /backends/web/bad 'no address'
				web1: syncagent status | grep "unknown keyword 'address'"
				web1: ! grep 'no address' /etc/haproxy/haproxy.cfg
				web1: syncagent put /backends/web/bad 10.77.0.1:80 --wait web1 --for triggered
				web1: grep 'bad 10.77.0.1:80' /etc/haproxy/haproxy.cfg && systemctl is-active haproxy`,
		},
		example{begins: "systemctl stop", on: "web3", then: "web1: ! grep web3 /etc/haproxy/haproxy.cfg\n" + serves},
		example{
			begins: "syncagent render", on: "web1 web3", with: map[string]string{"--waves": "--hold 4s --waves"},
			before: "lab: cp -r /mnt/web1/root/etc/syncagent/templates /mnt/web3/root/etc/syncagent/\n" +
				"lab: cp /mnt/web1/root/usr/local/bin/check-haproxy /mnt/web3/root/usr/local/bin/",
			then: "web3: curl -sS localhost:8080 | grep 'Welcome to nginx'",
		},
	)

	// This backend passes the check, and fails the requests that come through haproxy. Only one balancer tries it.
	proxy := r.host("web1")
	proxy.must(`echo 'server { listen 82; if ($host = localhost) { return 500; } return 200; }' >/etc/nginx/conf.d/odd.conf; systemctl reload nginx`)
	proxy.soon("curl -fsS 10.77.0.1:82")
	proxy.must("syncagent put /backends/web/odd 10.77.0.1:82")
	first := strings.Fields(proxy.soon("syncagent hosts >hosts 2>/dev/null; grep -q mirror-held hosts; grep '^web.*mirror-incomplete' hosts"))[0]
	r.run(first, "syncagent status | grep 'the probe failed'")
	r.each(`web1: ! grep odd /etc/haproxy/haproxy.cfg
		web3: ! grep odd /etc/haproxy/haproxy.cfg
		web1: syncagent put /backends/web/odd 10.77.0.3:80 --wait web1,web3 --for triggered
		web1: grep odd /etc/haproxy/haproxy.cfg
		web3: grep odd /etc/haproxy/haproxy.cfg`, r.run)

	// A backend whose application is down stops renewing, and leaves the list when its value expires.
	r.run("web2", "systemctl stop nginx")
	proxy.soon("! grep web2 /etc/haproxy/haproxy.cfg")
}
