package hosts

// templateInAgent lets the agent render app.tmpl, as the page's text says.
const templateInAgent = `install -D -m 644 app.tmpl /etc/syncagent/templates/app.conf
cat >>/etc/syncagent/syncagent.yaml <<'END'
templates:
  - source: /etc/syncagent/templates/app.conf
    destination: /srv/conf/app.conf
    check: grep -q port $SYNCAGENT_STAGED/app.conf
    file_mode: "0640"
END
syncagent reload`

func readTemplates(r *reader) {
	r.read("docs/templates.md",
		addRules("@hosts /monitoring"),
		example{begins: "mkdir -p templates", on: "admin"},
		r.entry("  templates:\n    - name: status"),
		r.addEntries("web2: curl -sS web3:8081 | grep Forbidden"),
		example{begins: "syncagent put /monitoring", on: "admin", then: "web2: curl -sS web3:8081 | grep 'Active connections'"},
		example{begins: "syncagent render", on: "web2", before: "web2: syncagent put /app/port 5432; echo 'port={{ key \"app/port\" }}' >app.tmpl", then: "web2: grep port=5432 /etc/app.conf"},
		addRules("@hosts /hosts/{self}"),
		example{begins: "echo 'workers", on: "admin"},
		r.entry("  templates:\n    - {name: workers"),
		example{
			begins: `{{ $access := key "access"`, on: "web2", saveAs: "access.tmpl", before: `web2: syncagent put /app/access '{"retries":0,"blocked":["10.0.0.9"]}'`,
			then: "web2: syncagent render access.tmpl --prefix /app | grep -cE 'retries 0;|deny 10.0.0.9;' | grep -x 2",
		},
		example{
			begins: "DB_PASSWORD=", on: "web2", saveAs: "env.tmpl", before: `web2: syncagent put /app/db/password "it's"`,
			then: `web2: syncagent render env.tmpl env --prefix /app && . ./env && test "$DB_PASSWORD" = "it's"`,
		},
	)
	r.addEntriesAsLinked()
	r.each(onEach("web1 web3", "grep 'workers = 4' /etc/workers.conf")+`web2: grep 'workers = 16' /etc/workers.conf
web2: syncagent rm "$(syncagent ls /hosts)"
web2: echo '{{ file "/etc/hostname" }}' >name.tmpl; syncagent render name.tmpl | grep -x web2`, r.run)
	r.host("web2").soon("grep 'workers = 4' /etc/workers.conf")

	r.run("web2", writable+"\n"+templateInAgent)
	r.host("web2").soon("grep port=5432 /srv/conf/app.conf")
}

func templatesDeliver(r *reader, hosts string) {
	r.run("admin", "syncagent put /monitoring/allowed/local 127.0.0.1 --wait all --for triggered")
	r.eachSoon(onEach(hosts, "curl -fsS 127.0.0.1:8081 | grep 'Active connections'; grep 'workers = 4' /etc/workers.conf"))
}
