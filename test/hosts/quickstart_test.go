package hosts

import (
	"strings"
	"testing"

	"syncagent/internal/shell"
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

func TestQuickStart(t *testing.T) {
	network(t, 2, 0).read("docs/quickstart.md",
		example{begins: "syncagent init", on: "web1", then: "web1: systemctl is-active syncagent"},
		example{begins: "syncagent join", on: "web2", then: "web1: syncagent acl pending | grep web2"},
		example{begins: "syncagent acl pending", on: "web1", then: "web1: syncagent peers | grep web2"},
		example{begins: "web1$ syncagent put"},
		example{begins: "syncagent mirror /certs/web", on: "web1 web2", before: "web1: " + site + "\nweb2: " + site},
		example{begins: "syncagent import new-certificate", on: "web1", before: certificate("first"), then: serves("web1", "first") + serves("web2", "first")},
		example{begins: "syncagent acl show", on: "web1", then: "web2: ! syncagent put /demo/greeting no\nweb1: syncagent put /demo/greeting yes"},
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
