package hosts

import (
	"strings"
	"testing"

	"syncagent/internal/text/shell"
)

// certificate makes the directory new-certificate for web1, with a name to tell it by.
func certificate(name string) string {
	return "web1: rm -rf new-certificate; mkdir new-certificate; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 9" +
		" -keyout new-certificate/tls.key -out new-certificate/tls.crt -subj /CN=" + name + "\n"
}

// site makes nginx need the certificate in /etc/ssl/web. Without it, nginx does not start.
const site = `printf 'server {\n listen 443 ssl;\n ssl_certificate /etc/ssl/web/tls.crt;\n ssl_certificate_key /etc/ssl/web/tls.key;\n}\n' >/etc/nginx/sites-enabled/tls; ! systemctl restart nginx`

// writable lets the agent write /srv/conf, as install.md does.
const writable = `install -d -o syncagent -g syncagent /srv/conf; mkdir -p /etc/systemd/system/syncagent.service.d; ` +
	`printf '[Service]\nReadWritePaths=-/srv/conf\n' >/etc/systemd/system/syncagent.service.d/mirrors.conf; systemctl daemon-reload; systemctl restart syncagent`

// lost makes a host as new.
const lost = "systemctl disable --now syncagent; rm -rf /etc/syncagent/* /var/lib/syncagent"

// serves asks a host for the certificate that it uses.
func serves(host, name string) string {
	return "web1: curl -skv https://" + host + " 2>&1 | grep CN=" + name + "\n"
}

// fetched is a host as it was before the package was installed.
const fetched = "dpkg --purge syncagent; mv syncagent.deb syncagent_1_amd64.deb"

// TestQuickStart admits a host by its token, shares a certificate with it, and then runs both agents without root.
func TestQuickStart(t *testing.T) {
	r := network(t, 2, 0)
	r.readBetween(joining, "Admit hosts one by one", "",
		example{begins: "syncagent init", on: "web1", then: "web1: systemctl is-active syncagent"},
		example{begins: "syncagent join", on: "web2", then: "web1: syncagent acl pending | grep web2"},
		example{begins: "syncagent acl pending", on: "web1", then: "web1: syncagent peers | grep web2"},
		example{begins: "web1$ syncagent put"},
	)
	for _, name := range []string{"web1", "web2"} {
		r.run(name, site)
		r.run(name, "syncagent mirror /certs/web /etc/ssl/web --service web --file-mode 0600 --on-change 'systemctl reload-or-restart nginx'")
	}
	r.each(certificate("first")+"web1: syncagent import new-certificate /certs/web --wait all", r.run)
	r.eachSoon(serves("web1", "first") + serves("web2", "first"))
	r.run("web1", `syncagent acl show >policy.txt
sed -i 's|^@hosts  */  *rw$|@hosts / read\nweb1 / write|' policy.txt
syncagent acl diff policy.txt
syncagent acl apply policy.txt`)
	r.eachSoon("web2: ! syncagent put /demo/greeting no\nweb1: syncagent put /demo/greeting yes")

	r.readBetween("docs/install.md", "Run without root", "Containers",
		example{
			begins: "listen:", on: "web1 web2", saveAs: "/home/ann/.config/syncagent/syncagent.yaml",
			before: "web1: " + onlyAnn + "\nweb2: " + onlyAnn,
		},
		example{begins: "web1$ syncagent init", adapt: asAnn, then: "web2: ls /home/ann/.local/state/syncagent"},
	)
}

// onlyAnn ends the agent of a host, and adds a user with an empty configuration.
const onlyAnn = "syncagent services remove web; " + lost +
	"; useradd -m ann; runuser -l ann -c 'mkdir -p .config/syncagent; touch .config/syncagent/syncagent.yaml'"

// asAnn lets that user type a console block. She waits for an agent that she starts in the background.
func asAnn(block string) string {
	return prompt.ReplaceAllStringFunc(block, func(line string) string {
		name, command, _ := strings.Cut(line, "$ ")
		if strings.HasSuffix(command, "&") {
			command += " while kill -0 $! && ! syncagent peers; do sleep 0.2; done"
		}
		return name + "$ runuser -l ann -c " + shell.Quote(command)
	})
}
