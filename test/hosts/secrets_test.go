package hosts

import "strings"

// hasPassword succeeds on a host whose application was started with the present password. That has no line feed.
const hasPassword = "syncagent get /secrets/shop/db-password | cmp - /run/started-with; wc -c </run/started-with | grep -x 48"

// readSecrets also moves the directories of web4, which has not joined yet.
func readSecrets(r *reader) {
	current := onEach(threeHosts, hasPassword)
	r.read("docs/secrets.md",
		addRules("@hosts /secrets/shop"),
		example{begins: "openssl rand", on: "admin"},
		r.entry("  mirrors:\n    - name: shop-secrets"),
		r.addEntries(current+"web3: runuser -u shop cat /run/shop-secrets/db-password\nweb3: ! runuser -u nobody cat /run/shop-secrets/db-password"),
		example{begins: "(umask 077", on: "admin", then: current},
		example{
			begins: "syncagent rm", on: "admin", with: map[string]string{"erase": "erase -y"},
			before: "admin: printf taken-back | syncagent put /secrets/shop/api-token - --wait all --for triggered\n" +
				onEach(threeHosts, "grep -rq taken-back /var/lib/syncagent"),
			then: current + onEach(threeHosts, "! grep -rs taken-back /var/lib/syncagent* /run/shop-secrets"),
		},
		example{begins: "syncagent compact", on: "web1 web2", then: current + "admin: syncagent put /ready yes --wait all"},
		example{begins: "for dir in", on: "web4"},
		example{begins: "age", except: "age is not on these hosts"},
	)

	r.run("admin", "syncagent acl can read /secrets/shop")

	// The page's text gives a more valuable secret to a group.
	web3 := strings.Fields(r.run("web3", "syncagent id"))[0]
	r.each(`admin: syncagent acl admit web2 --group @billing
admin: { syncagent acl show; echo @billing /secrets/billing read; echo test deny `+web3+` /secrets/billing read; } >policy.txt
admin: syncagent acl apply policy.txt; syncagent put /secrets/billing/password p --wait all; syncagent acl can web2 read /secrets/billing
web3: syncagent get /secrets/billing/password && exit 1 || test $? = 4
admin: { syncagent acl show; echo @hosts /secrets read; } >policy.txt; ! syncagent acl apply policy.txt`, r.run)
}

func secretsDeliver(r *reader, hosts string) {
	r.run("admin", typedAgain(r.t, "docs/secrets.md", "(umask 077"))
	r.each(onEach(hosts, hasPassword), r.run)
	r.run("web4", "ls /secure/etc/syncagent/identity.key /secure/var/lib/syncagent/store")
}
