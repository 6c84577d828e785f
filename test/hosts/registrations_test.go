package hosts

import (
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// defaultRoute gives a host the route from which {address} comes, also after a reboot or a lost link.
const defaultRoute = `printf '[Route]\nDestination=0.0.0.0/0\nScope=link\n' >>/etc/systemd/network/10-host0.network
systemctl restart systemd-networkd
ip route replace default dev host0`

// notesItsStop makes nginx start after the agent, as an application with a mirror does, and save the state of the registrations when it stops.
const notesItsStop = `mkdir -p /etc/systemd/system/nginx.service.d
printf '[Unit]\nAfter=syncagent.service\n[Service]\nExecStopPost=cp /var/lib/syncagent/registrations.json /var/lib/at-stop\n' >/etc/systemd/system/nginx.service.d/stop.conf
systemctl daemon-reload`

const shopDatabase = `echo "listen_addresses = '*'" >/etc/postgresql/15/main/conf.d/listen.conf
systemctl restart postgresql@15-main
cd /; runuser -u postgres -- psql -c "create user shop password 'secret'" -c 'create database shop'`

// TestRegistrations types the recipes for PostgreSQL and haproxy. The hosts of @shop are both clients and backends, and web3 joins that
// group, dies and leaves it.
func TestRegistrations(t *testing.T) {
	testkit.Slow(t)
	if !isDebian12() {
		t.Skip("it needs the PostgreSQL of Debian 12")
	}
	const (
		page     = "docs/registrations.md"
		connects = "PGPASSWORD=secret psql -h web1 -U shop -c 'select 1'"
		isBarred = "{ " + connects + " 2>&1 || true; } | grep 'no pg_hba.conf entry'"
	)
	r := network(t, 3, 0)
	r.each(onEach(threeHosts, "systemctl disable --now postgresql postgresql@15-main"), r.run)
	for name := range strings.FieldsSeq(threeHosts) {
		r.run(name, defaultRoute)
	}
	r.run("web1", shopDatabase)
	readGuide(r)
	b := balancers{r, []string{"web1"}}
	r.read(page,
		addRules("group @db"),
		example{begins: "mkdir -p templates", on: "admin"},
		r.entry(`"@shop":`),
		r.addEntries("web2: "+connects+"\nweb3: "+isBarred),
		example{begins: "syncagent acl admit web3", on: "admin", then: "web3: " + connects, adapt: func(block string) string {
			balanceShop(r)
			b.want("web2")
			return block
		}},
		example{begins: "    - name: primary", except: "it needs Patroni; TestRegistrationsOnSickHosts has a role"},
		example{begins: "syncagent registrations pause", on: "web3", then: "web3: " + isBarred},
		example{begins: "syncagent registrations resume", on: "web3", then: "web3: " + connects},
		example{begins: "syncagent acl show | sed", on: "admin", adapt: func(block string) string {
			troubleShop(b)
			return block
		}},
	)
	r.host("web1").soon(`grep -o '10\.77\.0\.[0-9]*' /etc/postgresql/15/main/pg_hba.conf | xargs | grep -x 10.77.0.2`)
	if err := r.host("web3").boot(); err != nil {
		t.Fatal(err)
	}
	r.host("web3").soon(isBarred)
	r.host("web3").soon("syncagent status >status; ! grep -i registration status")
	b.want("web2")
}

// balanceShop types the recipe for backends, with @shop as the backends and @db as the balancers.
func balanceShop(r *reader) {
	const page = "docs/backends.md"
	r.run("admin", editPolicy(typedAgain(r.t, page, "@hosts /backends")))
	r.run("admin", typedAgain(r.t, page, storeTemplates))
	entries := func(begins string) string {
		_, list, _ := strings.Cut(typedAgain(r.t, page, begins), "\n")
		return list
	}
	add := func(after, list string) {
		file := strings.Replace(r.run("admin", "syncagent services show 2>/dev/null"), after, after+list, 1)
		r.run("admin", "syncagent services apply - --wait all --timeout 5m <<'END'\n"+file+"END")
	}
	add("\"@shop\":\n  registrations:\n", strings.Replace(entries("  registrations:"), "ttl: 1m", "ttl: 30s", 1))
	r.run("admin", "syncagent ls /backends/web --values | grep 10.77.0.2:80")
	add("\"@db\":\n  templates:\n", entries("  templates:"))

	// A probe with a typo reaches no list.
	r.run("admin", `syncagent services show >good; sed 's|//{address}:80/|//{address}:81/|' good | syncagent services apply - --wait all --timeout 5m 2>refusal || [ $? = 7 ]
grep 'registration web: its probe fails' refusal; syncagent services apply good --wait all --timeout 5m`)
}

// troubleShop begins with web3 in @shop, and leaves it off.
func troubleShop(b balancers) {
	const (
		writes  = "syncagent ls -l -o json /db/clients"
		deletes = "syncagent history $(syncagent ls /backends/web | grep web3) | grep -c delete || true"
		granted = "grep 10.77.0.3/32 /etc/postgresql/15/main/pg_hba.conf"
	)
	web3 := b.host("web3")
	b.want("web2 web3")

	web3.must("syncagent put /db/clients/web2 10.77.0.9 && exit 1 || test $? = 4")

	before := b.run("web1", writes) + b.run("web1", deletes)
	b.each(onEach(threeHosts, "systemctl restart syncagent syncagent-services"), b.run)
	b.eachSoon(onEach("web2 web3", "syncagent status | grep -c '^registration.*: ok' | grep -x 2"))
	if after := b.run("web1", writes) + b.run("web1", deletes); after != before {
		b.t.Errorf("a restart has changed\n%sinto\n%s", before, after)
	}

	web3.must("systemctl stop nginx")
	b.host("web1").soon("syncagent hosts | grep registration-failing")
	b.want("web2")
	web3.must("systemctl start nginx")
	b.want("web2 web3")

	path := strings.TrimSpace(b.run("web1", "syncagent ls /backends/web | grep web3"))
	web3.must(notesItsStop)
	_, _ = web3.run("systemctl poweroff") // it may end its own shell
	b.host("web1").soon("syncagent history " + path + " | grep delete")
	b.run("lab", "timeout 90 sh -c 'until [ -s /mnt/web3/root/var/lib/at-stop ]; do sleep 0.2; done'") // nginx stops after the delete
	web3.stop()
	if err := web3.boot(); err != nil {
		b.t.Fatal(err)
	}
	web3.must("grep deletes /var/lib/at-stop")
	b.want("web2 web3")

	web3.stop()
	b.want("web2")
	b.run("web1", granted)
}
