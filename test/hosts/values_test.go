package hosts

import "testing"

// application makes a unit on web2 that runs a shell command, and so notes what it was started with.
func application(name, command string) string {
	return "web2: printf '%s\\n' '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=/bin/sh -c \"" + command + "\"' >/etc/systemd/system/" + name + ".service\n" +
		"web2: systemctl daemon-reload; systemctl start " + name + "\n"
}

func TestValues(t *testing.T) {
	r := network(t, 2, 2)
	r.read("docs/values.md",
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
	r.read("docs/expiry.md", example{
		begins: "syncagent put", on: "web1", before: "web1: echo guest >password",
		then: `web2: syncagent ls -o json /secrets/guest-password | grep '"expires":"2'`,
	})
}

// TestComingFrom types the recipes for what other tools have built in.
func TestComingFrom(t *testing.T) {
	r := network(t, 2, 2)
	r.read("docs/coming-from.md",
		example{
			begins: "mkdir -p /etc/systemd/system/app", on: "web2", before: application("app", "env >/run/started-with") + "web1: syncagent put /app/db/host one --wait all --for stored",
			then: "web2: grep db_host=one /run/started-with\n" +
				"web1: syncagent put /app/db/host 'it is $two' --wait all --for triggered\nweb2: grep -F 'db_host=it is $two' /run/started-with",
		},
		example{begins: "values=", on: "web2", with: map[string]string{"printenv db_host)": "printenv db_host) | grep -F 'it is $two'"}},
		example{
			begins: "mkdir -p /etc/syncagent/templates", on: "web2", before: "web1: for site in a b; do syncagent put /sites/$site.example web1:80 --wait all --for stored; done",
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
