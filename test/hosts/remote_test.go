package hosts

import (
	"fmt"
	"strings"
)

const remotePage = "docs/remote.md"

// withoutAdminKey makes a client file for the guide's fleet that names no admin key.
const withoutAdminKey = "grep -v ^admin_key fleet/client.yaml >fleet/keyless.yaml"

// readRemote types the recipes for machines without an agent.
func readRemote(r *reader) {
	jobRules := rules("ci /config")
	jobRules.on = "admin"
	r.read(remotePage,
		example{begins: "syncagent cert server", except: "moveAdminKey has typed it"},
		example{begins: "scp", except: "moveAdminKey has typed it"},
		example{begins: "scp -rp root@web4", except: "TestGit types it"},
		example{begins: "admin$ syncagent rm", except: "TestGit types it"},
		example{ // these hosts have no sshd, so web2 gets the files that ssh would read
			begins: "ssh root@web2", on: "web2", with: map[string]string{"ssh root@web2 ": "", "scp services.yaml root@web2:": ""},
			before: "admin: syncagent services show >services.yaml\nweb2: echo one >app.ini\n" +
				"lab: cd /mnt/" + outside + "/root/root; cp -rp fleet services.yaml /mnt/web2/root/root/",
			then: "web2: rm -rf fleet\nweb3: syncagent get /config/app.ini | grep one",
		},
		example{begins: "syncagent acl admit", on: "admin"},
		jobRules,
		example{
			begins: "export SYNCAGENT_SERVER", on: "ci",
			before: "admin: cp fleet/ca.crt job; mv ci.key job\nci: mkdir sites; " + writesSite("old", "listen 8082") + "; " + writesSite("shop", "listen 8083"),
			then:   "web3: curl -fsS localhost:8082 | grep old\nweb2: syncagent history /config/nginx/sites-enabled/shop | grep -w ci",
		},
	)
	out, err := r.host("ci").run(writesSite("shop", "lissten 8083") + "\n" + deploys(r))
	if err == nil || strings.Count(out, `unknown directive "lissten"`) != 1 {
		r.t.Errorf("a job whose site is refused must fail, and print nginx's error once; got %v\n%s", err, out)
	}
	r.run("ci", "rm sites/old; "+writesSite("shop", "listen 8083")+"\n"+deploys(r))
	r.run("web3", "test ! -e /etc/nginx/sites-enabled/old")
}

func remoteDelivers(r *reader, hosts string) {
	r.run("ci", writesSite("new", "listen 8082")+"\n"+deploys(r))
	r.eachSoon(onEach(hosts, "curl -fsS localhost:8082 | grep new; curl -fsS localhost:8083 | grep shop"))
}

// writesSite returns the command that gives the job's repository a site which answers with its name.
func writesSite(name, listen string) string {
	return fmt.Sprintf("echo 'server { %s; return 200 %s; }' >sites/%[2]s", listen, name)
}

// deploys returns the commands of the job.
func deploys(r *reader) string {
	return typedAgain(r.t, remotePage, "export SYNCAGENT_SERVER")
}
