package hosts

import "testing"

func TestMirrors(t *testing.T) {
	r := network(t, 2, 2)
	// What the examples of the agent need: directories that it may write, and the commands of an application.
	r.run("web1", writable+`
sed -i 's|/srv/conf|/srv|' /etc/systemd/system/syncagent.service.d/mirrors.conf
install -d -o syncagent -g syncagent /srv/certs /srv/app /srv/site
printf '#!/bin/sh\nsort >/srv/app/reloaded\n' >/usr/local/bin/reload-app
chmod 755 /usr/local/bin/*-app
systemctl daemon-reload; systemctl restart syncagent
syncagent put /config/app/app.ini one`)
	r.read("docs/publish.md",
		example{begins: "mirrors:\n  - {prefix: /site", on: "web1", before: "web1: mkdir /srv/site/web; for i in $(seq 50); do echo $i >/srv/site/web/$i; done", then: "web2: syncagent get /site/web/50"},
		example{begins: "syncagent mirror /wiki", except: "TestWiki types it"},
		example{begins: "web2$ syncagent status", except: "TestWiki types it"},
	)
	r.read("docs/mirrors.md",
		example{
			begins: "syncagent mirror /certs/web", on: "web1 web2", before: "web1: " + site + "\nweb2: " + site + "\n" + certificate("first"),
			then: "web1: syncagent import new-certificate /certs/web --wait all --for triggered\n" + serves("web1", "first") + serves("web2", "first"),
		},
		example{begins: "mirrors:\n  - name: app", on: "web1", then: "web1: grep /config/app/app.ini /srv/app/reloaded"},
		example{
			begins: "syncagent mirror /config/nginx", on: "web2", then: "web1: curl -sS web2:81 | grep good",
			before: "web1: echo 'server { listen 81; return 200 good; }' | syncagent put /config/nginx/conf.d/app.conf -",
		},
		example{begins: "web1$ syncagent put /conf/motd", then: "web1: grep Friday /etc/motd\nweb1: syncagent services remove motd"},
		example{begins: "mirrors:\n  - {name: certs", on: "web1", then: "web1: cat /srv/certs/tls.{crt,key}; test -L /srv/certs/.syncagent-data"},
		example{
			begins: "triggers:", on: "web1", with: map[string]string{"triggers:": "mirrors: [{" + appMirror + "}]\ntriggers:"},
			then: "web1: syncagent put /config/app/triggered.ini one --wait web1 --for triggered; grep triggered.ini /srv/app/reloaded",
		},
		example{begins: "syncagent get", on: "web1", before: "web1: rm /srv/app/reloaded", then: "web1: grep app.ini /srv/app/reloaded"},
		example{begins: "mirrors:\n  - {name: app", on: "web1"},
		example{begins: "mirrors:\n  - {name: app", on: "web1", then: "web1: syncagent status | grep mirror-paused", adapt: func(paused string) string {
			// Before the pause, the mirror reverts an edit.
			r.each(onlyMirror(appMirror)+"web1: syncagent put /config/app/app.ini workers=2"+waitOnWeb1+"web1: echo edited >/srv/app/app.ini", r.run)
			r.host("web1").soon("journalctl -u syncagent | grep 'a local edit was undone.*app.ini'; grep workers=2 /srv/app/app.ini")
			return paused
		}},
	)
	r.read("docs/checks.md",
		example{begins: "web1$ syncagent mirror /scratch"},
		example{ // the real mirror can take the directory afterwards
			begins: "syncagent services remove scratch", on: "web1",
			then: "web1: syncagent mirror /config/nginx /etc/nginx --service nginx --check 'nginx -t'; syncagent services remove nginx",
		},
		example{begins: "web2$ syncagent put /config/lb"},
	)
	r.read("docs/services.md",
		example{begins: "web1$ syncagent init --services", except: "TestServices types it"},
		example{begins: "syncagent join", except: "TestServices types it"},
		example{begins: "syncagent services edit", except: "TestServices types it"},
		example{begins: "admin$ syncagent services show", except: "TestServices types it"},
		example{begins: "admin$ sed", except: "TestServices types it"},
		example{begins: "mkdir -p /etc/systemd/system/nginx.service.d", on: "web1"},
		example{begins: "syncagent services remove", on: "web1", then: "web1: [ ! -e /etc/syncagent/services/mirror-web.yaml ] && [ -e /etc/ssl/web/tls.key ]"},
	)

	// nginx -t refuses a bad site, which stays out, and its repair goes through.
	web := r.host("web2")
	web.must("! syncagent put /config/nginx/conf.d/app.conf 'server { lissten 81; }' --wait web2 --for triggered")
	web.must("! syncagent put /config/nginx/conf.d/gzip.conf 'gzip_vary on;' --wait web2 --for triggered")
	web.must("test ! -e /etc/nginx/conf.d/gzip.conf")
	web.must(`! grep lissten /etc/nginx/conf.d/app.conf && nginx -t &&
syncagent put /config/nginx/conf.d/app.conf 'server { listen 81; return 200 better; }' --wait web2 --for triggered`)
	web.soon("curl -sS web2:81 | grep better") // for a moment, the old workers of nginx may still answer
	web.must("test -e /etc/nginx/conf.d/gzip.conf")
	readMirrorRules(r)

	// A directory has one mirror, but single files share theirs.
	web.must(`! syncagent mirror /config/app /etc/ssl/web --service other && [ ! -e /etc/syncagent/services/mirror-other.yaml ] &&
syncagent mirror /certs/web/tls.key /etc/ssl/one/tls.key --service key &&
syncagent mirror /certs/web/tls.crt /etc/ssl/one/tls.crt --service crt`)

	// With a certificate in memory, nginx waits after a reboot until it is back, also when the mirror itself waits for nginx.
	web = r.host("web1")
	web.must(`syncagent mirror /certs/web /run/web --service web --on-change 'systemctl reload-or-restart nginx' --rollback
sed -i s,/etc/ssl/web,/run/web, /etc/nginx/sites-enabled/tls; systemctl restart nginx`)
	web.stop()
	if err := web.boot(); err != nil {
		t.Fatal(err)
	}
	web.soon("systemctl is-active nginx")
	web.must("! journalctl --boot --unit nginx | grep -v 'parse PID' | grep -i fail") // an older nginx writes its PID late
}
