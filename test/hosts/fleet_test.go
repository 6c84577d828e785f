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

// startsFromFile makes a host part of the fleet.
const startsFromFile = "install -m 0600 syncagent.yaml /etc/syncagent/; systemctl enable --now syncagent"

// fleetOf is network for a fleet from one file, which all hosts have in the home of root. web1 also has the admin key where commands
// find it, in place of the flag that a reader adds to them.
func fleetOf(t *testing.T, hosts, members int) *reader {
	t.Helper()
	r := network(t, hosts, 0)
	r.run("web1", "syncagent init --fleet fleet --peer web1 --peer web2; install -m 0600 fleet/admin.key /etc/syncagent/")
	for name := range r.hosts {
		r.each(handOut("fleet/syncagent.yaml", name), r.run)
	}
	for i := 1; i <= members; i++ {
		r.run(fmt.Sprint("web", i), startsFromFile+" --no-block")
	}
	r.host("web1").soon(fmt.Sprint("syncagent put /ready yes --timeout 2s --wait ", members))
	return r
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
