package hosts

import (
	"strings"
	"testing"
	"time"
)

// domains publishes certificates for two domains, each with its site, as docs/certificates.md lays them out.
const domains = `for name in www.example.com shop.example.org; do
	mkdir "$name"
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj "/CN=$name" -addext "subjectAltName=DNS:$name" \
		-keyout "$name/privkey.pem" -out "$name/fullchain.pem"
	echo "server { listen 443 ssl; server_name $name; return 200 $name;
		ssl_certificate /etc/ssl/web/$name/fullchain.pem; ssl_certificate_key /etc/ssl/web/$name/privkey.pem; }" >"$name/https.conf"
	syncagent import "$name" "/certs/web/$name"
done`

// firstServices publishes a services file with the guide's mirror, and a template in its directory that includes the sites of domains.
const firstServices = `syncagent put /config/nginx/conf.d/site.conf '# no site'
syncagent put /templates/sites 'include /etc/ssl/web/*/*.conf;'
syncagent services apply - --wait all <<'END'
"@hosts":
  mirrors:
    - name: nginx
      prefix: /config/nginx
      dir: /etc/nginx
      check: nginx -t
      on_change: systemctl reload-or-restart nginx
      rollback: true
  templates:
    - {name: sites, source: /templates/sites, from_store: true, destination: /etc/nginx/conf.d/sites.conf, on_change: systemctl reload-or-restart nginx}
END`

// servesBoth succeeds on a host that serves each domain with its own certificate.
const servesBoth = `for name in www.example.com shop.example.org; do ` +
	`curl -sS --cacert /etc/ssl/web/$name/fullchain.pem --connect-to ::localhost https://$name | grep -x $name; done`

// TestServices: hosts join with one line each and serve two domains. A changed setting reaches all of them, a broken check one. A fourth
// host joins while the first is off.
func TestServices(t *testing.T) {
	const (
		settings = "/etc/syncagent/services/mirror-nginx.yaml"
		starts   = "journalctl -o cat -u syncagent-services -u syncagent-mirror@nginx | grep -c '^Started syncagent.mirror.nginx'"
	)
	give := func(name string) string {
		return strings.ReplaceAll("lab: install -m 600 /mnt/web1/root/root/invitation /mnt/NAME/root/root/\nNAME: mv invitation /run/\n", "NAME", name)
	}
	all := func(script string) string { return onEach(threeHosts, script) }
	r := network(t, 4, 0)
	r.entries = []string{typedAgain(t, "docs/certificates.md", "  mirrors:")}
	addsCertificates := r.addEntries(all(servesBoth))
	addsCertificates.before = "web1: bash -e /root/first-services"
	r.run("web1", "cat >first-services <<'EOF'\n"+domains+"\n"+firstServices+"\nEOF")
	began := time.Now()
	r.read("docs/services.md",
		example{begins: "web1$ syncagent init --services"},
		example{
			begins: "syncagent join", on: "web2 web3", before: give("web2") + give("web3"),
			then: "web1: syncagent hosts | grep -c ' ok ' | grep 3\nweb2: syncagent status | grep /syncagent/services\nweb3: syncagent status | grep /syncagent/services",
		},
		addsCertificates,
		example{begins: "admin$ syncagent services show", then: all("grep -q timeout: " + settings)},
		example{begins: "admin$ sed '0,/nginx -t", then: all("! grep wrong "+settings) + "web1: syncagent hosts | grep -c ' ok ' | grep 3"},
		example{begins: "mkdir -p /etc/systemd/system/nginx.service.d", except: "TestMirrors types it"},
		example{begins: "syncagent services remove", except: "TestMirrors types it"},
	)
	t.Log("the page took", time.Since(began).Round(time.Second))
	counts := map[string]int{}
	for _, name := range []string{"web1", "web2", "web3"} {
		counts[strings.TrimSpace(r.run(name, starts))]++
	}
	if counts["2"] != 2 || counts["4"] != 1 { // made and changed; on one host also broken and restored
		t.Errorf("the broken check must reach one host; hosts by starts of the service: %v", counts)
	}

	r.run("web1", "syncagent acl invite @hosts > invitation")
	r.each(give("web4"), r.run)
	r.host("web1").stop()
	began = time.Now()
	r.run("web4", "syncagent join @/run/invitation --services --wait")
	r.host("web4").soon(servesBoth) // a reload returns before nginx listens
	t.Log("the fourth host served both domains after", time.Since(began).Round(100*time.Millisecond))
}
