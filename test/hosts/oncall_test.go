package hosts

import (
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// TestOnCall types the recipes for incidents on three hosts with a services file, waves and a key for deploys. What nginx answers decides.
func TestOnCall(t *testing.T) {
	testkit.Slow(t)
	const (
		services = `cat >services.yaml <<'END'
"@hosts":
  mirrors:
    - name: nginx
      prefix: /config/nginx
      dir: /etc/nginx
      check: nginx -t
      on_change: systemctl reload-or-restart nginx
      probe: curl -fsS http://localhost:81/
      waves: [1, all]
      hold: 2s
      timeout: 10s
END
syncagent services apply services.yaml --wait all`
		all    = "web1 web2 web3"
		loaded = " --wait all --for triggered\n"
		oldKey = " --key deploy.key"
	)
	writes := func(answer string) string {
		return "echo 'server { listen 81; return 200 " + answer + "; }' | syncagent put /config/nginx/conf.d/site.conf -"
	}
	serve := func(hosts, answer string) (steps string) {
		for name := range strings.FieldsSeq(hosts) {
			steps += name + ": curl -fsS localhost:81 | grep -x " + answer + "\n"
		}
		return steps
	}
	// A value with a TTL passes a stopped change. Once it is loaded, each mirror has acted on all that came before it.
	const settled = "web1: date +%N | syncagent put /config/nginx/settled - --ttl 1h" + loaded

	// The runbook links to the renewal of the invitation.
	inOneLine := func(begins string) string {
		return strings.ReplaceAll(strings.TrimSpace(typedAgain(t, "docs/joining.md", begins)), "\n", "; ")
	}
	install := inOneLine("install -m 0600 invitation") + "; syncagent services enable\n"
	renewal := "web1: " + inOneLine("syncagent acl invite @hosts --permanent --until 365d > invitation") + "\n" +
		handOut("invitation", "web2") + "web2: " + strings.TrimSpace(setUpByJoin) + "\nweb1: " + install + "web2: " + install +
		"web1: for try in $(seq 60); do syncagent hosts -l | grep -c invite-hosts-2 | grep 2 && break; sleep 1; done\n"

	r := fleetOf(t, 3, 3)
	for _, h := range r.hosts {
		h.must("syncagent services enable")
	}
	r.run("web1", `syncagent acl admit "$(syncagent id new deploy --out deploy.key)" --group ''
syncagent acl show | sed '/^serial/a deploy /config rw' >policy.txt; syncagent acl apply policy.txt
mkdir -p nginx/conf.d; echo 'server { listen 81; return 200 good; }' >nginx/conf.d/site.conf
echo 'keeps the mirror from holding the removal of its last file' >nginx/README; syncagent put /config/nginx/README @nginx/README
syncagent import nginx /config/nginx --key deploy.key --wait all`)
	r.run("web1", services+"; rm /etc/syncagent/admin.key")
	r.host("web1").login = "export SYNCAGENT_ADMIN_KEY=fleet/admin.key\n"
	incidents, _ := runbooks(t)
	r.readText(runbooksPage, incidents, []example{
		{
			begins: "syncagent rm", on: "web1", with: map[string]string{"erase": "erase -y"},
			before: "web1: printf misplaced | syncagent put /config/db-password - --wait all\nweb3: grep -rq misplaced /var/lib/syncagent",
			then:   "web3: ! grep -rs misplaced /var/lib/syncagent*",
		},

		{
			begins: "syncagent log", on: "web1", with: map[string]string{"ID": lastChange},
			before: "web1: " + writes("bad") + oldKey + loaded + serve(all, "bad"), then: serve(all, "good"),
		},

		{
			begins: "systemctl mask", on: "web2", with: map[string]string{"$EDITOR": "sed -i s/good/fixed/"},
			then: "web2: systemctl restart syncagent-services\nweb1: syncagent hosts | grep mirror-gone\n" + serve("web2", "fixed") + serve("web1 web3", "good"),
		},
		{begins: "syncagent edit", on: "web1", with: map[string]string{"syncagent": "EDITOR='sed -i s/good/fixed/' syncagent"}, then: serve(all, "fixed")},
		{begins: "systemctl unmask", on: "web2", then: "web1: syncagent hosts /config/nginx\n" + serve(all, "fixed")},

		{
			begins: "systemctl mask", on: all,
			then: "web1: " + writes("later") + " --wait all --for stored\nweb1: syncagent hosts | grep -c mirror-gone | grep 3\n" + serve(all, "fixed"),
		},
		{begins: "systemctl unmask", on: all, then: serve(all, "later")},

		{ // the hosts run a superseded version of the key, since its last one is refused
			begins: "syncagent acl revoke deploy", on: "web1",
			before: "web1: " + writes("intruder") + oldKey + loaded + "web1: ! " + writes("too many words") + oldKey + loaded,
			then:   "web1: ! " + writes("again") + oldKey + "\n" + settled + serve(all, "intruder"),
		},
		{begins: "syncagent acl admit", on: "web1", then: "web1: ! " + writes("again") + oldKey},
		{begins: "syncagent import", on: "web1", then: serve(all, "good")},

		{begins: "admin$ syncagent acl revoke web3", before: "web3: " + writes("kept") + loaded},
		{
			begins: "syncagent acl revoke invite-hosts", on: "web1", before: renewal + "web3: " + lost,
			then: settled + serve("web1 web2", "kept") + "web3: " + startsFromFile + " --no-block\nweb3: syncagent status | grep 'it is revoked'",
		},

		{
			begins: "syncagent id new", on: "web1",
			then: "web1: ! syncagent acl invite @hosts --admin-key fleet/admin.key\nweb1: " + writes("last") + loaded + serve("web1 web2", "last"),
		},
	})
}
