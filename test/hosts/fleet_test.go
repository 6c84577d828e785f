package hosts

import (
	"fmt"
	"strings"
	"testing"
)

// handOut returns the steps that copy a file from the home of root on web1 to that on other hosts. NAME stands for each of them.
func handOut(file string, hosts ...string) (steps string) {
	for _, name := range hosts {
		steps += fmt.Sprintf("lab: cp /mnt/web1/root/root/%s /mnt/%s/root/root/\n", strings.ReplaceAll(file, "NAME", name), name)
	}
	return steps
}

// TestFleet: the host that is no bootstrap host starts first, and the hosts are wiped for the way without a shared secret.
func TestFleet(t *testing.T) {
	const wipe = "systemctl disable --now syncagent; rm -rf /etc/syncagent/* /var/lib/syncagent fleet syncagent.yaml\n"
	r := network(t, 3, 0)
	r.read("docs/fleet.md",
		example{begins: "web1$ syncagent init --fleet"},
		example{
			begins: "install -m 0600 syncagent.yaml", on: "web3 web2 web1", before: handOut("fleet/syncagent.yaml", "web1", "web2", "web3"),
			then: "web1: syncagent put /ready yes --wait 3\n" +
				"web1: useradd -G syncagent ann; runuser -u ann -- syncagent get /ready; ! runuser -u ann -- cat /etc/syncagent/syncagent.yaml\n" +
				"web2: install -m 0600 syncagent.yaml /etc/syncagent/; systemctl reload syncagent\n" +
				"web2: systemctl stop syncagent\n" +
				"web1: ! syncagent put /ready again --wait all --timeout 2s\n" +
				"web2: systemctl start syncagent",
		},
		example{begins: "web3$ syncagent hosts"},
		example{begins: "- hosts: all", except: "Ansible copies the file and starts the unit, as the block before does"},
		example{begins: "#cloud-config", except: "so does cloud-init"},
		example{begins: "web2$ syncagent config check"},
		example{begins: "web1$ syncagent acl admit web2"},
		example{begins: "syncagent acl show", on: "web1", then: "web3: syncagent acl can web2 write /db | grep @db"},
		example{begins: "syncagent acl invite", on: "web1"},
		example{begins: "install -m 0600 invitation", on: "web1 web2 web3", before: handOut("invitation", "web2", "web3")},
		example{begins: "web1$ syncagent hosts -l", then: "web1: syncagent get /motd | grep still; syncagent get /ready"},
		example{begins: "for host in", on: "web1", before: "web1: " + wipe + "web2: " + wipe + "web3: " + wipe},
		example{
			begins: "install -m 0644 syncagent.yaml", on: "web3 web1 web2",
			before: handOut("fleet/syncagent.yaml", "web1", "web2", "web3") + handOut("NAME.key", "web2", "web3"),
			then:   "web3: syncagent put /ready yes --wait web1,web2",
		},
		example{begins: "syncagent id new web4", on: "web1", then: "web2: syncagent acl can web4 read /ready"},
	)
}
