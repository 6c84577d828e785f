package hosts

import (
	"strings"
	"testing"
)

const (
	policyPage = "docs/policy.md"
	keysPage   = "docs/keys.md"
)

// TestPolicy narrows the policy of a fleet of three. web4 joins with a token, web2 is retired and replaced, and then web4 and web3 are revoked.
func TestPolicy(t *testing.T) {
	r := fleetOf(t, 4, 3)
	r.run("web3", "syncagent put /certs/early kept --wait all")
	narrows := strings.NewReplacer("apply policy.txt", "apply policy.txt --keep", "\nEND", "\n@hosts /certs read\nEND")
	r.run("web1", narrows.Replace(typedAgain(t, guide, "syncagent acl admit")))
	r.host("web3").soon("! syncagent get /ready")
	r.each("web3: ! syncagent put /certs/late no\nweb3: syncagent get /certs/early | grep kept\nweb2: syncagent put /certs/late yes", r.run)
	r.readBetween(policyPage, "The policy", "Two admins changed the policy at once",
		example{begins: "@hosts   peer", except: "the guide replaces one of these lines"},
		example{begins: "web1$ syncagent acl can"},
		example{begins: "syncagent-policy 1", except: "TestDocumentPolicies reads it"},
		example{
			begins: "syncagent acl edit", on: "web1", with: map[string]string{"syncagent": "EDITOR='echo @hosts /both rw >>' syncagent"},
			then: "web3: syncagent put /both/y two --wait web1",
		},
		example{begins: "syncagent acl show", on: "web1", then: "web1: syncagent acl can web3 read /public"},
	)
	r.readBetween(policyPage, "Remove a host", "Grant read access to a client certificate",
		example{
			begins: "web2$ syncagent compact",
			before: `web1: syncagent token
				web4: syncagent join TOKEN --name web4; systemctl enable --now syncagent
				web1: syncagent acl admit web4`,
			then: "web4: syncagent put /both/x one --wait web1",
		},
		example{
			begins: "admin$ syncagent acl retire", before: "web2: " + lost,
			then: "web3: ! syncagent acl can web2 read /certs\nweb3: syncagent get /certs/late | grep yes",
		},
		example{
			begins: "syncagent acl admit \"$(syncagent id new deploy", on: "web1",
			then: "web1: syncagent history /config/release | grep deploy",
		},
		example{
			begins: "local_rules:", on: "web1", before: "web1: useradd -G syncagent deploy",
			then: `web1: runuser -u deploy -- syncagent get /config/release | grep v1
				web1: ! runuser -u deploy -- syncagent get /ready
				web1: ! runuser -u deploy -- syncagent put /both/job no`,
		},
	)
	r.readBetween(keysPage, "Keys and revocation", "Revoke a host or a job",
		example{
			begins: "syncagent acl admit \"$(syncagent id new deploy", on: "web1",
			then: "web1: ! syncagent put /config/release v2 --key deploy.key\nweb1: syncagent put /config/next v2 --key deploy-new.key",
		},
	)
	// A file from git need not have the keep lines.
	r.run("web1", `syncagent acl show | grep -Ev '^(serial|signature|# parent|# history|keep) ' >policy.txt
		syncagent acl diff policy.txt; syncagent acl apply policy.txt --keep`)
	r.eachSoon("web3: syncagent get /config/release | grep v1\nweb3: syncagent get /certs/early | grep kept")
	r.readBetween(policyPage, "Take a permission away", "",
		example{
			begins: "web1$ syncagent acl show",
			before: `web1: syncagent acl admit "$(syncagent id new ci --out ci.key)" --group ''
				web1: syncagent acl show | sed '/^serial/a ci /shop rw\nci /site rw' >policy.txt; syncagent acl apply policy.txt
				web1: for v in old new; do syncagent put /shop/banner $v --key ci.key; syncagent put /site/page $v --key ci.key; done`,
		},
		example{begins: "web1$ syncagent acl apply", then: "web1: ! syncagent acl can ci write /shop"},
	)
	r.readBetween(keysPage, "Revoke a host or a job", "Revoke an invitation",
		example{
			begins: "syncagent acl revoke web3 --since", on: "web1", with: map[string]string{"$EDITOR written": "sed -i '/both/!d' written"},
			// These are the commands that the two pages give in their text.
			before: `web1: syncagent acl show | grep -v '^keep ' >pruned.txt; syncagent acl apply pruned.txt --keep; syncagent get /shop/banner | grep new
				web1: syncagent acl revert "$(awk '/^serial/ {print $2}' policy.txt)"; syncagent acl can ci write /shop
				web2: ` + startsFromFile + `
				web1: syncagent acl admit web2 --replace -y; syncagent acl revoke ci --keep-all; syncagent acl revoke web4 --drop
				web1: syncagent acl admit "$(syncagent id new ci --out ci-new.key)" --group ''; syncagent acl can ci write /site`,
			then: `web2: ! syncagent get /certs/early
				web2: syncagent get /both/y | grep two
				web2: syncagent get /site/page | grep new && ! syncagent get /both/x`,
		},
	)
	r.readBetween(policyPage, "Grant read access to a client certificate", "Take a permission away", rules("cn:grafana"))
}
