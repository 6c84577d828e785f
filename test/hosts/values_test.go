package hosts

import "testing"

// application makes a unit on web2 that runs a shell command, and so notes what it was started with.
func application(name, command string) string {
	return "web2: printf '%s\\n' '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=/bin/sh -c \"" + command + "\"' >/etc/systemd/system/" + name + ".service\n" +
		"web2: systemctl daemon-reload; systemctl start " + name + "\n"
}

func TestValues(t *testing.T) {
	network(t, 2, 2).read("docs/values.md",
		example{begins: "web1$ syncagent put", then: "web1: ! syncagent get /conf/greeting"},
		example{begins: "syncagent batch", on: "web1", then: "web2: syncagent get /db/port | grep 5432"},
		example{begins: "web1$ syncagent ls"},
		example{
			begins: "syncagent edit", on: "web1", with: map[string]string{"syncagent": "EDITOR='sed -i s/80/8080/' syncagent"},
			then: "web2: syncagent get /conf/app.ini | grep 8080",
		},
		example{begins: "web1$ syncagent history"},
		example{
			begins: "syncagent cp", on: "web1", before: "web1: syncagent put /conf/staging/a one; syncagent put /certs/www.key key --mode 0600",
			then: "web2: syncagent get /conf/production/a\nweb2: syncagent ls -l /certs/web/www.key | grep 0600\nweb2: ! syncagent get /certs/www.key",
		},
	)
}

// TestSecrets: web1 writes, web2 runs the application, and web3 may not read its password. web4 joins with its directories moved.
func TestSecrets(t *testing.T) {
	const current = `web2: syncagent get /secrets/shop/db-password | cmp - /run/started-with` + "\n"
	const noLineFeed = "web2: syncagent get /secrets/shop/db-password | wc -c | grep -x 48"
	r := fleetOf(t, 4, 3)
	r.run("web1", `syncagent acl admit web1 --group @trusted
syncagent acl show | sed 's|^@hosts  */  *rw$|@trusted / rw|' >policy.txt; syncagent acl apply policy.txt --keep`)
	shop := rules("group @shop")
	shop.with = map[string]string{}
	for _, name := range []string{"web2", "web3"} {
		shop.with[name] = r.run(name, `syncagent id | awk 'NR == 1 {printf "%s", $1}'`)
	}
	r.read("docs/secrets.md",
		shop,
		example{begins: "web1$ syncagent acl can"},
		example{begins: "openssl rand", on: "web1", then: "web3: ! syncagent get /secrets/shop/db-password\n" + noLineFeed},
		example{
			begins: "syncagent mirror", on: "web2",
			before: "web2: useradd shop; useradd other\n" + application("shop", "cat /run/shop-secrets/db-password >/run/started-with; true"),
			then: current + "web2: runuser -u shop cat /run/shop-secrets/db-password\n" +
				"web2: ! runuser -u other cat /run/shop-secrets/db-password",
		},
		example{begins: "(umask 077", on: "web1", then: current + noLineFeed},
		example{
			begins: "syncagent rm", on: "web1", with: map[string]string{"erase": "erase -y"},
			before: "web1: printf taken-back | syncagent put /secrets/shop/api-token - --wait all --for triggered\n" +
				"web1: grep -rq taken-back /var/lib/syncagent\nweb2: grep -rq taken-back /var/lib/syncagent",
			then: current + "web1: ! grep -rs taken-back /var/lib/syncagent*\nweb2: ! grep -rs taken-back /var/lib/syncagent* /run/shop-secrets",
		},
		example{begins: "syncagent compact", on: "web1 web2", then: current},
		example{begins: "for dir in", on: "web4"},
		example{begins: "web1$ age", except: "age is not on these hosts"},
	)
	r.run("web1", "syncagent token")
	r.run("web4", "syncagent join TOKEN --name web4; systemctl enable --now syncagent; ls /secure/etc/syncagent/identity.key /secure/var/lib/syncagent/store")
}

// TestComingFrom types the recipes for what other tools have built in.
func TestComingFrom(t *testing.T) {
	r := network(t, 2, 2)
	r.read("docs/coming-from.md",
		example{
			begins: "mkdir -p /etc/systemd/system/app", on: "web2", before: application("app", "env >/run/started-with") + "web1: syncagent put /app/db/host one --wait all",
			then: "web2: grep db_host=one /run/started-with\n" +
				"web1: syncagent put /app/db/host 'it is $two' --wait all --for triggered\nweb2: grep -F 'db_host=it is $two' /run/started-with",
		},
		example{begins: "values=", on: "web2", with: map[string]string{"printenv db_host)": "printenv db_host) | grep -F 'it is $two'"}},
		example{
			begins: "mkdir -p /etc/syncagent/templates", on: "web2", before: "web1: for site in a b; do syncagent put /sites/$site.example web1:80 --wait all; done",
			then: "web2: grep 'proxy_pass http://web1:80' /etc/nginx/conf.d/site-b.example.conf\n" +
				"web1: syncagent put /sites/a/nested web1:80 --wait all --for triggered\n" +
				"web1: syncagent rm -f /sites/b.example --wait all --for triggered\nweb2: ls /etc/nginx/conf.d | xargs | grep -x site-a.example.conf",
		},
		example{
			begins: "syncagent put /shop/release", on: "web2", before: "web2: mkdir -p /srv/shop",
			then: "web2: readlink /srv/shop/current | grep -x releases/v42\n" +
				"web1: syncagent put /shop/release v43 --wait all --for triggered\nweb2: readlink /srv/shop/current | grep -x releases/v43",
		},
		example{begins: "syncagent mirror /site", on: "web1", then: "web1: syncagent services | grep /srv/site"},
		example{begins: "local_rules:", except: "TestSetupOfReplds in test/e2e has these settings"},
		example{begins: "export SYNCAGENT_SERVER", except: "TestSetupOfReplds in test/e2e runs these commands"},
	)
}
