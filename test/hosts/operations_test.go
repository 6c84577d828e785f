package hosts

import "testing"

// TestOperations: two hosts write during a network partition. web2 refuses a site for nginx and goes offline, which the hosts show as the
// page says. Then web1 gives its metrics to another host.
func TestOperations(t *testing.T) {
	r := network(t, 2, 2)
	r.read("docs/failures.md", example{
		begins: "web2$ syncagent peers pause",
		with:   map[string]string{"peers resume": "peers resume; until syncagent hosts /motd; do sleep 0.2; done"},
		then:   "web1: syncagent history /motd | grep web1",
	})
	r.read("docs/operations.md", example{
		begins: "web1$ syncagent hosts",
		before: "web2: syncagent mirror /config/nginx /etc/nginx --service nginx --check 'nginx -t'\n" +
			"web1: syncagent put /config/nginx/conf.d/site.conf 'server { lissten 81; }'\n" +
			"web1: until syncagent hosts | grep mirror-incomplete; do sleep 0.2; done",
	}, example{begins: "web2$ systemctl stop syncagent"})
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
