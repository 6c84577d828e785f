package hosts

import "testing"

// TestRemote types the recipes for machines without an agent. web3 is the machine of the CI job.
func TestRemote(t *testing.T) {
	network(t, 3, 1).read("docs/remote.md",
		example{
			begins: "ssh root@web1", on: "web1", with: map[string]string{"ssh root@web1 ": ""}, // these hosts have no sshd
			before: "web1: echo one >app.ini; mv /etc/syncagent/admin.key .\n" +
				"web2: syncagent join TOKEN; systemctl enable --now syncagent",
			then: "web2: syncagent get /conf/app.ini | grep one",
		},
		example{
			begins: "export SYNCAGENT_SERVER", on: "web3", with: map[string]string{"export ": `export CI_KEY="$(cat ci.key)" `},
			before: "web1: mv admin.key /etc/syncagent; " + servesTLS + `
				web1: syncagent acl admit "$(syncagent id new ci --out ci.key)" --group ''
				web1: syncagent acl show | sed '/^serial/a ci /conf rw' >policy.txt; syncagent acl apply policy.txt
				lab: install -m 600 /mnt/web1/root/root/ci.key /mnt/web1/root/etc/syncagent/ca.crt /mnt/web3/root/root/
				web3: mkdir conf; echo two >conf/new.ini`,
			then: "web2: syncagent history /conf/new.ini | grep -w ci; ! syncagent get /conf/app.ini",
		},
	)
}
