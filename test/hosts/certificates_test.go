package hosts

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// balancer is the address behind www.example.com and shop.example.org.
const balancer = "10.77.0.100"

// balance gives each connection to the next of the hosts that answers.
func balance(t *testing.T, port string, hosts ...string) {
	t.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(balancer, port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for next := 0; ; {
			from, err := l.Accept()
			if err != nil {
				return
			}
			for range hosts {
				next++
				to, err := net.DialTimeout("tcp", net.JoinHostPort(hosts[next%len(hosts)], port), time.Second)
				if err != nil {
					continue
				}
				go func() { _, _ = io.Copy(to, from); _ = to.Close() }()
				go func() { _, _ = io.Copy(from, to); _ = from.Close() }()
				break
			}
		}
	}()
}

// authority makes the admin's machine a certificate authority with ACME, as the world outside has them, and lets the balancer lead to
// the web servers. web1 trusts it.
func authority(r *reader) {
	r.t.Helper()
	r.run("lab", "ip addr replace "+balancer+"/24 dev br0")
	balance(r.t, "80", "10.77.0.1", "10.77.0.2", "10.77.0.3")
	r.run("admin", `echo `+balancer+` www.example.com shop.example.org >>/etc/hosts
echo 10.77.0.1 mail.example.com >>/etc/hosts
mkdir /etc/pebble; cd /etc/pebble
syncagent cert server --dir . `+outside+`
echo '{"pebble": {"listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "httpPort": 80,
 "certificate": "/etc/pebble/server.crt", "privateKey": "/etc/pebble/server.key"}}' >config
systemd-run --unit pebble --setenv PEBBLE_VA_NOSLEEP=1 --setenv PEBBLE_WFE_NONCEREJECT=0 pebble -config /etc/pebble/config`)
	r.run("lab", "cp /mnt/"+outside+"/root/etc/pebble/ca.crt /mnt/web1/root/usr/local/share/ca-certificates/authority.crt")
	r.run("web1", `update-ca-certificates
echo >>/etc/letsencrypt/cli.ini # on Debian 11, its last line has no end
cat >>/etc/letsencrypt/cli.ini <<END
server = `+acmeServer+`
agree-tos = true
register-unsafely-without-email = true
END`)
	r.host("web1").soon("curl -sS https://" + outside + ":15000/roots/0 >/root/root.pem")
}

const acmeServer = "https://" + outside + ":14000/dir"

// serving is a program for web1: serving DOMAIN FILE HOST... succeeds when these hosts serve the certificate in the file, to the port in $PORT.
const serving = `#!/bin/sh -e
domain=$1 want=$(openssl x509 -noout -serial -in "$2")
shift 2
for host; do
	curl -sS --cacert /root/root.pem --connect-to "::$host:${PORT:=443}" "https://$domain" -o /dev/null
	echo | openssl s_client -connect "$host:$PORT" -servername "$domain" 2>/dev/null | openssl x509 -noout -serial | grep -x "$want"
done`

// acmeSh stands for acme.sh, of which Debian has no package. It answers challenges as lego does, and runs its command as acme.sh does:
// with these variables, in a directory where its settings lie beside the certificate.
const acmeSh = `#!/bin/sh -e
lego --path /root/acme.sh --server ` + acmeServer + ` -a -m ops@example.com -d www.example.com --http --http.webroot /var/www/acme run
cd /root/acme.sh/certificates
mv www.example.com.crt fullchain.cer
echo "Le_Domain='www.example.com'" >www.example.com.conf
export Le_Domain=www.example.com CERT_KEY_PATH=$PWD/www.example.com.key CERT_FULLCHAIN_PATH=$PWD/fullchain.cer
for command; do :; done
eval "$command"`

// earlierCertificate gives web1 a certificate that has nothing to do with syncagent.
const earlierCertificate = `echo 'server { listen 80; server_name mail.example.com; root /var/www/html; }' >/etc/nginx/conf.d/mail.conf
systemctl reload nginx
certbot certonly --webroot -w /var/www/html -d mail.example.com`

// Scripts for web1. The first two take the hosts that must serve certbot's certificate.
const (
	servesWWW  = "serving www.example.com /etc/letsencrypt/live/www.example.com/cert.pem "
	servesShop = "serving shop.example.org /etc/letsencrypt/live/shop.example.org/cert.pem "
	renew      = "certbot renew --force-renewal --no-random-sleep-on-renew"
)

// Scripts for any host. They succeed if its other files have the certificate that is in the store.
const (
	isLatest  = ` | grep -F -e "$(syncagent get /certs/web/www.example.com/fullchain.pem | sed -n 2p)"`
	mailKey   = "setpriv --reuid=nobody --regid=ssl-cert --clear-groups cat /etc/ssl/private/www.example.com.pem"
	keystore  = "openssl pkcs12 -in /etc/shop/keystore.p12 -passin pass:changeit -nodes"
	hasLatest = mailKey + isLatest + "; " + keystore + isLatest + "; cat /etc/haproxy/www.example.com.pem" + isLatest
)

func readCertificates(r *reader) {
	const page = "docs/certificates.md"
	authority(r)
	secondDomain := "#!/bin/sh -e\n" + strings.Replace(typedAgain(r.t, page, "name="), "www.example.com", "shop.example.org", 1)
	for name, text := range map[string]string{"serving": serving, "acme.sh": acmeSh, "second-domain": secondDomain} {
		r.run("web1", "cat >/usr/local/bin/"+name+" <<'EOF'\n"+text+"\nEOF\nchmod 755 /usr/local/bin/"+name)
	}
	r.run("web1", earlierCertificate)
	mail := r.entry("  templates:\n    - name: mail")
	mail.with = map[string]string{"exim4": "cron"}
	r.read(page,
		addRules("@hosts /certs/web"),
		example{begins: "echo 'include", on: "admin"},
		r.entry("  mirrors:\n    - name: certs"),
		r.addEntries(""),
		example{begins: "cat > /etc/letsencrypt/syncagent.ini", on: "web1"},
		example{
			begins: "name=", on: "web1", then: "web1: " + servesWWW + threeHosts + ` '[::1]'
web1: curl -fsS --connect-to '::[::1]' "http://www.example.com/.well-known/acme-challenge/$(basename "$(syncagent ls /acme | head -n 1)")"`,
		},
		example{begins: "mkdir -p templates", on: "admin", before: "web1: second-domain", then: "web1: " + servesShop + threeHosts},
		mail,
		r.entry("  mirrors:\n    - name: keystore"),
		r.entry("  templates:\n    - name: haproxy-www"),
		example{
			begins: "frontend web", on: "web2", with: map[string]string{":80 ": ":8088 ", ":443 ": ":8443 "}, // nginx has the usual ports
			adapt: func(frontend string) string {
				r.addEntriesAsLinked()
				return "cat >>/etc/haproxy/haproxy.cfg <<'END'\n" + frontend + "END\nsystemctl restart haproxy"
			},
			then: "web3: " + mailKey + " | grep 'PRIVATE KEY'\nweb3: " + keystore + ` | grep 'PRIVATE KEY'
web3: stat -c '%U %a' /etc/shop/keystore.p12 | grep -x 'shop 600'`,
		},
		example{
			begins: "echo www.example.com >>", on: "web1",
			before: `web1: echo CA=` + acmeServer + ` >/etc/dehydrated/conf.d/authority.sh
web1: ` + renew + `; ! syncagent ls /certs | grep mail
web1: ! syncagent put /certs/web/none/https.conf 'server { listen 443 ssl; ssl_certificate /none; }' --wait all --for mirrored --timeout 3s
web3: test ! -e /etc/ssl/web/none/https.conf
web1: syncagent rm /certs/web/none/https.conf`,
			then: `web1: serving www.example.com /var/lib/dehydrated/certs/www.example.com/cert.pem web1 web2 web3
web1: PORT=8443 serving www.example.com /var/lib/dehydrated/certs/www.example.com/cert.pem web2
web1: ` + servesShop + threeHosts + "\nweb2: " + hasLatest,
		},
		example{begins: `"@acme":`, before: "admin: syncagent acl admit web1 --group @acme", adapt: func(group string) string {
			r.entries = append(r.entries, group)
			r.addEntriesAsLinked()
			return group
		}},
		legoExample(r.host("web1")),
		example{
			begins: "acme.sh", on: "web1", then: `web1: serving www.example.com /root/acme.sh/certificates/fullchain.cer web1 web2 web3
web3: test ! -e /etc/ssl/web/www.example.com/www.example.com.conf
web1: syncagent hosts >hosts; ! grep certificate- hosts`,
		},
	)
}

// certificatesDeliver renews a certificate while web2 is cut off.
func certificatesDeliver(r *reader, hosts string) {
	r.run("lab", "ip link set vb-web2 down")
	r.host("web1").soon("syncagent peers | grep web2 | grep away")
	r.run("web1", renew+" --cert-name www.example.com; syncagent put /demo/a b --wait connected --for stored")
	r.host("web1").soon(servesWWW + strings.Replace(hosts, "web2", "", 1))
	r.run("lab", "ip link set vb-web2 up")
	r.eachSoon("web1: " + servesWWW + hosts + "; " + servesShop + hosts + "\n" + onEach(hosts, hasLatest))
}

// loseRenewalHost: the authority fails, and somebody breaks into the host that renews.
func loseRenewalHost(r *reader) {
	r.each(`web1: syncagent put /demo/kept yes
admin: systemctl stop pebble
web1: ! `+renew+` --cert-name www.example.com
web1: `+servesWWW+threeHosts+`
web1: syncagent cert ca --dir old --expires 10m; syncagent put /certs/web/old.pem @old/ca.crt # 60 of its 70 minutes are over`, r.run)
	r.eachSoon(onEach(threeHosts, "syncagent status | grep certificate-ends"))
	r.run("lab", "cp -p /mnt/"+outside+"/root/root/fleet/admin.key /mnt/web2/root/root/")
	r.run("web2", "syncagent acl revoke web1 --keep-all --admin-key admin.key; syncagent get /demo/kept")
	r.host("web1").soon(servesWWW + "web2 web3; " + servesShop + "web2 web3")
}

// legoExample types the example of lego for version 4, which Debian 12 and 13 have.
func legoExample(h *host) example {
	if _, err := h.run("grep -q bullseye /etc/os-release"); err == nil {
		return example{begins: "lego", except: "the lego of Debian 11 has no hook for a first certificate"}
	}
	return example{
		begins: "lego", on: "web1", then: "web1: serving www.example.com /etc/lego/certificates/www.example.com.crt web1 web2 web3",
		with: map[string]string{"lego run": "lego --server " + acmeServer, "--deploy-hook": "run --run-hook"},
	}
}
