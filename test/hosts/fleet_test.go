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

// startsFromFile makes a host part of the fleet. It must not be repeated during the start: the agent cannot read the new copy of the file.
const startsFromFile = "install -m 0600 syncagent.yaml /etc/syncagent/; systemctl enable --now syncagent"

// setUpByJoin gives a host of the fleet the configuration that join writes, which has no invitation. The host keeps its identity.
const setUpByJoin = "systemctl stop syncagent; rm /etc/syncagent/syncagent.yaml; syncagent join @syncagent.yaml; systemctl start syncagent"

// fleetOf is network for a fleet from one file, which all hosts have in the home of root. web1 also has the admin key where commands
// find it, as in the guide.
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
	r.run("web1", typedAgain(t, guide, "syncagent init --fleet"))
	r.each(handOut("fleet/syncagent.yaml", "web1", "web2", "web3"), r.run)
	for _, name := range []string{"web3", "web2", "web1"} {
		r.run(name, startsFromFile)
	}
	r.host("web1").soon("syncagent put /ready yes --wait 3")
	r.each(`web1: useradd -G syncagent ann; runuser -u ann -- syncagent get /ready; ! runuser -u ann -- cat /etc/syncagent/syncagent.yaml
		web2: install -m 0600 syncagent.yaml /etc/syncagent/; systemctl reload syncagent
		web2: systemctl stop syncagent
		web1: ! syncagent put /ready again --wait all --timeout 2s
		web2: systemctl start syncagent`, r.run)
	r.read(automation,
		example{begins: "- hosts: all", except: "TestAnsible runs it"},
		example{begins: permanentUserData, except: "TestCloudInit boots a host with it"},
		example{begins: ephemeralUserData, except: "TestCloudInit boots a host with it"},
	)
	r.readBetween(joining, "Add hosts", "Generate the keys in advance",
		example{
			begins: "mirrors:", on: "web2",
			before: `web2: syncagent put /config/app/a shared; syncagent put "/hosts/$(syncagent id | awk 'NR == 1 { print $1 }')/a" own`,
			then: "web2: runuser -u nobody -- grep shared /run/syncagent/app/a; grep own /run/syncagent/own/a; syncagent config check --strict\n" +
				"web2: sed s,/run/syncagent/,/srv/, /etc/syncagent/syncagent.yaml >draft; syncagent config check --config draft 2>&1 | grep ReadWritePaths=-/srv/app",
		},
		example{begins: "admin$ syncagent acl admit web2", then: "web3: syncagent acl show | grep '@db.*web2'"},
		example{begins: "syncagent acl invite", on: "web1"},
		example{begins: "sed 's/.*/s|", on: "web1", then: "web1: grep -Ff invitation fleet/syncagent.yaml"},
		example{begins: "install -m 0600 invitation", on: "web1 web2 web3", before: handOut("invitation", "web2", "web3") + "web3: " + setUpByJoin},
	)
	r.readBetween(keysPage, "Revoke an invitation", "Replace the admin key",
		example{
			begins: "syncagent acl revoke", on: "web1",
			before: "web1: timeout 90 sh -c 'until syncagent hosts -l | grep -c invite-hosts,invite-hosts-2 | grep -x 2; do sleep 0.2; done'",
			then:   "web3: syncagent put /motd still --wait all\nweb1: syncagent get /motd | grep still; syncagent get /ready",
		},
	)
	r.readBetween(joining, "Generate the keys in advance", "Ephemeral hosts",
		example{begins: "for host in", on: "web1", before: "web1: " + wipe + "web2: " + wipe + "web3: " + wipe},
		example{
			begins: "install -m 0644 syncagent.yaml", on: "web3 web1 web2",
			before: handOut("fleet/syncagent.yaml", "web1", "web2", "web3") + handOut("NAME.key", "web2", "web3"),
			then:   "web3: syncagent put /ready yes --wait web1,web2",
		},
		example{begins: "syncagent id new web4", on: "web1", then: "web2: syncagent acl can web4 read /ready"},
	)
}

const (
	newCertificate = "mkdir -p www; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=www -keyout www/privkey.pem -out www/fullchain.pem"
	servedByAll    = "for host in web1 web2 web3; do curl -sS --cacert www/fullchain.pem --connect-to www:443:$host:443 https://www/; done"
)

// TestFirstBoot rebuilds a host again and again. Its script waits for nothing but the start, and must find the fleet's values.
func TestFirstBoot(t *testing.T) {
	const (
		wipe      = "systemctl disable --now syncagent; rm -rf /etc/syncagent/* /var/lib/syncagent /srv/conf .local/state"
		once      = "syncagent mirror /conf /srv/conf --once; [ $(ls /srv/conf | wc -l) = 300 ]"
		ifAbsent  = "code=0; syncagent put /db/password generated --if-absent || code=$?; [ $code = 6 ]"
		replace   = "syncagent acl admit web3 --replace -y"
		servesOwn = `echo 'include /etc/ssl/own/*.conf;' >/etc/nginx/conf.d/own.conf
syncagent mirror '/hosts/{self}' /etc/ssl/own --service own --check 'nginx -t' --on-change 'systemctl reload-or-restart nginx'`
		site = "server { listen 443 ssl; ssl_certificate /etc/ssl/own/fullchain.pem; ssl_certificate_key /etc/ssl/own/privkey.pem; return 200; }"
	)
	starts := 3
	if *long {
		starts = 20
	}
	r := fleetOf(t, 3, 3)
	admin, rebuilt := r.host("web1"), r.host("web3")
	admin.must("mkdir conf; for n in $(seq 300); do echo $n >conf/$n; done; syncagent import conf /conf; syncagent put /db/password live --wait all")
	var names []string
	for _, name := range []string{"web3", "web2", "web1"} {
		names = append(names, strings.Fields(r.host(name).must("syncagent id"))[0])
	}
	for n := range starts {
		if n > 0 {
			admin.must(replace)
		}
		rebuilt.must(wipe)
		lines := []string{startsFromFile, once, ifAbsent}
		if n%2 == 1 { // so that neither relies on the other's wait
			lines = []string{startsFromFile, ifAbsent, once}
		}
		rebuilt.must(strings.Join(lines, "\n"))
	}
	admin.must("syncagent get /db/password | grep -x live")

	// The last host runs its service before it gets its old name back.
	for _, h := range r.hosts {
		h.must(servesOwn)
	}
	admin.must(newCertificate + "; echo '" + site + "' >www/https.conf; " + replace)
	for _, name := range names {
		admin.must("syncagent import www /hosts/" + name + " --wait all --for triggered")
	}
	admin.soon(servedByAll)
}
