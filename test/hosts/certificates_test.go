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

// authority makes web3 a certificate authority with ACME, as the world outside has them, and lets the balancer lead to the web servers.
// web1 and web2 trust it.
func authority(t *testing.T, r *reader) {
	t.Helper()
	if err := inLab("ip addr replace " + balancer + "/24 dev br0"); err != nil {
		t.Fatal(err)
	}
	balance(t, "80", "10.77.0.1", "10.77.0.2", "10.77.0.3")
	r.run("web3", `echo `+balancer+` www.example.com shop.example.org >>/etc/hosts
echo 10.77.0.1 mail.example.com >>/etc/hosts
mkdir /etc/pebble; cd /etc/pebble
syncagent cert server --dir . web3
echo '{"pebble": {"listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "httpPort": 80,
 "certificate": "/etc/pebble/server.crt", "privateKey": "/etc/pebble/server.key"}}' >config
systemd-run --unit pebble --setenv PEBBLE_VA_NOSLEEP=1 --setenv PEBBLE_WFE_NONCEREJECT=0 pebble -config /etc/pebble/config
syncagent put /authority/ca.crt @ca.crt --wait all`)
	for _, name := range []string{"web1", "web2"} {
		r.host(name).soon(`syncagent get /authority/ca.crt >/usr/local/share/ca-certificates/authority.crt
update-ca-certificates
curl -sS https://web3:15000/roots/0 >/root/root.pem
echo >>/etc/letsencrypt/cli.ini # on Debian 11, its last line has no end
cat >>/etc/letsencrypt/cli.ini <<END
server = https://web3:14000/dir
agree-tos = true
register-unsafely-without-email = true
END`)
	}
}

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
lego --path /root/acme.sh --server https://web3:14000/dir -a -m ops@example.com -d www.example.com --http --http.webroot /var/www/acme run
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

func TestCertificates(t *testing.T) {
	r := network(t, 3, 3)
	authority(t, r)
	const (
		page    = "docs/certificates.md"
		www     = "serving www.example.com /etc/letsencrypt/live/www.example.com/cert.pem"
		shop    = "serving shop.example.org /etc/letsencrypt/live/shop.example.org/cert.pem"
		renew   = "certbot renew --force-renewal --no-random-sleep-on-renew"
		mailKey = "setpriv --reuid=nobody --regid=ssl-cert --clear-groups cat /etc/ssl/private/www.example.com.pem"
		latest  = `grep -F -e "$(syncagent get /certs/web/www.example.com/fullchain.pem | sed -n 2p)"`
	)
	secondDomain := "#!/bin/sh -e\n" + strings.Replace(typedAgain(t, page, "name="), "www.example.com", "shop.example.org", 1)
	for name, text := range map[string]string{"serving": serving, "acme.sh": acmeSh, "second-domain": secondDomain} {
		r.run("web1", "cat >/usr/local/bin/"+name+" <<'EOF'\n"+text+"\nEOF\nchmod 755 /usr/local/bin/"+name)
	}
	r.run("web1", earlierCertificate)
	// nginx has the usual ports here.
	frontend := strings.NewReplacer(":80 ", ":8080 ", ":443 ", ":8443 ").Replace(typedAgain(t, page, "frontend web"))
	r.run("web2", "cat >frontend <<'END'\n"+frontend+"END")
	r.read(page,
		example{begins: "echo 'include", on: "web1 web2 web3"},
		example{begins: "cat > /etc/letsencrypt/syncagent.ini", on: "web1"},
		example{
			begins: "name=", on: "web1", then: "web1: " + www + ` web1 web2 web3 '[::1]'
web1: curl -fsS --connect-to '::[::1]' "http://www.example.com/.well-known/acme-challenge/$(basename "$(syncagent ls /acme | head -n 1)")"`,
		},
		example{
			begins: "mkdir -p /etc/syncagent/templates", on: "web2", with: map[string]string{"exim4": "cron"},
			before: `web1: second-domain; ` + shop + ` web1 web2 web3
web2: groupadd -f ssl-cert; install -d -g ssl-cert -m 710 /etc/ssl/private`,
			then: "web2: " + mailKey + " | grep 'PRIVATE KEY'",
		},
		example{
			begins: "syncagent mirror /certs/web/www", on: "web3", with: map[string]string{"try-restart shop": "try-restart cron"},
			before: "web3: useradd -r shop; mkdir -p /etc/shop; echo changeit >/etc/shop/keystore-password",
			then: `web3: stat -c '%U %a' /etc/shop/keystore.p12 | grep -x 'shop 600'
web3: openssl pkcs12 -in /etc/shop/keystore.p12 -passin pass:changeit -nodes | grep 'PRIVATE KEY'`,
		},
		example{begins: "syncagent render", on: "web2", then: "web2: test -s /etc/haproxy/www.example.com.pem"},
		example{begins: "frontend web", except: "it is typed with other ports before the next block"},
		example{
			begins: "echo www.example.com >>", on: "web1",
			before: `web2: cat frontend >>/etc/haproxy/haproxy.cfg; systemctl restart haproxy
web1: echo CA=https://web3:14000/dir >/etc/dehydrated/conf.d/authority.sh
web1: ` + renew + `; ! syncagent ls /certs | grep mail
web1: ! syncagent put /certs/web/none/https.conf 'server { listen 443 ssl; ssl_certificate /none; }' --wait all --for mirrored --timeout 3s
web3: test ! -e /etc/ssl/web/none/https.conf
web1: syncagent rm /certs/web/none/https.conf`,
			then: `web1: serving www.example.com /var/lib/dehydrated/certs/www.example.com/cert.pem web1 web2 web3
web1: PORT=8443 serving www.example.com /var/lib/dehydrated/certs/www.example.com/cert.pem web2
web1: ` + shop + ` web1 web2 web3
web2: ` + mailKey + " | " + latest,
		},
		example{begins: "mkdir -p /var/www/acme", on: "web1"},
		legoExample(r.host("web1")),
		example{
			begins: "acme.sh", on: "web1", then: `web1: serving www.example.com /root/acme.sh/certificates/fullchain.cer web1 web2 web3
web3: test ! -e /etc/ssl/web/www.example.com/www.example.com.conf
web1: syncagent hosts >hosts; ! grep certificate- hosts`,
		},
	)
	// A host misses a renewal, the authority fails, and somebody breaks into the host that renews.
	r.each(`web1: syncagent put /demo/kept yes
lab: ip link set vb-web2 down
web1: until syncagent peers | grep web2 | grep away; do sleep 0.2; done
web1: `+renew+` --cert-name www.example.com; `+www+` web1 web3; syncagent put /demo/a b --wait connected
lab: ip link set vb-web2 up
web1: until `+www+` web2; do sleep 0.2; done
web3: systemctl stop pebble
web1: ! `+renew+`; `+www+` web1 web2 web3
web1: syncagent cert ca --dir old --expires 10m; syncagent put /certs/web/old.pem @old/ca.crt # 60 of its 70 minutes are over
web1: until syncagent hosts | grep -c certificate-ends | grep 3; do sleep 0.2; done
lab: cp -p /mnt/web1/root/etc/syncagent/admin.key /mnt/web2/root/etc/syncagent/
web2: syncagent acl revoke web1 --keep-all; syncagent get /demo/kept`, r.run)
	r.host("web1").soon(www + " web2 web3; " + shop + " web2 web3")
}

// legoExample types the example of lego for version 4, which Debian 12 and 13 have.
func legoExample(h *host) example {
	if _, err := h.run("grep -q bullseye /etc/os-release"); err == nil {
		return example{begins: "lego", except: "the lego of Debian 11 has no hook for a first certificate"}
	}
	return example{
		begins: "lego", on: "web1", then: "web1: serving www.example.com /etc/lego/certificates/www.example.com.crt web1 web2 web3",
		with: map[string]string{"lego run": "lego --server https://web3:14000/dir", "--deploy-hook": "run --run-hook"},
	}
}
