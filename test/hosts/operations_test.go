package hosts

import "testing"

const troubleshootingPage = "docs/troubleshooting.md"

// troubleshooting returns the two parts of the page. TestOperations types the first, and TestMirrors the second.
func troubleshooting(t *testing.T) (ofAgent, ofMirrors string) {
	t.Helper()
	return cutPage(t, troubleshootingPage, "## States of a mirror")
}

// TestOperations: web2 refuses a site for nginx, which its log shows. Then web1 gives its metrics to another host.
func TestOperations(t *testing.T) {
	r := network(t, 2, 2)
	r.run("web2", "syncagent mirror /config/nginx /etc/nginx --service nginx --check 'nginx -t'")
	r.run("web1", "syncagent put /config/nginx/conf.d/site.conf 'server { lissten 81; }'")
	r.host("web1").soon("syncagent hosts | grep mirror-incomplete")
	ofAgent, _ := troubleshooting(t)
	r.readText(troubleshootingPage, ofAgent, []example{{begins: "web2$ syncagent config check"}})
	r.read("docs/monitoring.md",
		example{begins: "scrape_configs", except: "it is a configuration of Prometheus"},
		example{ // journalctl succeeds even if there is no such unit
			begins: "journalctl -u syncagent", on: "web2", with: map[string]string{"journalctl": "journalctl >>logs"},
			before: "web2: journalctl --sync", then: "web2: grep 'the check refused' logs && ! grep 'No entries' logs",
		},
		example{begins: "web1$ curl"},
	)
	r.host("web1").must("sed -i 's/ http: 127.0.0.1:7425/ http: 0.0.0.0:7425/' /etc/syncagent/syncagent.yaml; systemctl restart syncagent")
	r.host("web2").soon("curl -sS http://web1:7425/metrics | grep ^syncagent_")
}
