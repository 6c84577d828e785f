package hosts

import "strings"

// lastChange stands for the ID in an example of undo.
const lastChange = `$(syncagent log -n 1 | awk 'NR == 2 {print $1}') -y`

// theNight types the page on log and undo, on the fleet of TestGit. One commit changes three values, the services and the policy, between
// good changes by others. It passes `nginx -t`, and only web3 cannot take it.
func theNight(r *reader) {
	const (
		apply   = "syncagent apply infra/deploy.yaml"
		reloads = "journalctl -u nginx | grep -c Reloaded || :"
	)
	r.run("web3", `echo 'limit_req_zone $binary_remote_addr zone=night:1m rate=1r/s;' >/etc/nginx/conf.d/local.conf`)
	r.run("admin", `syncagent put /secrets/db old --mode 0600
echo '# limits' >infra/nginx/conf.d/limits.conf; `+apply+`
cp -a infra before
echo 'limit_req_zone $binary_remote_addr zone=night:9m rate=9r/s;' >infra/nginx/conf.d/limits.conf
echo '# new' >infra/nginx/conf.d/new.conf
sed -i s/bonjour/goodnight/ infra/nginx/conf.d/site.conf
sed -i 's/hold: [0-9]s/hold: 1s/' infra/services.yaml
echo 'review /secrets read' >>infra/policy.txt`)
	// The new services file judges the values again, so the run continues after their refusal.
	r.run("admin", `sed -i 's/check: nginx -t/check: nginx -q -t/' infra/services.yaml
! `+apply+` -m 'raise the limit' 2>refusal
syncagent put /secrets/db rotated --wait all`)
	id := strings.TrimSpace(r.run("admin", `syncagent log 2>/dev/null | awk '/raise the limit/ {print $1}'`))
	r.run("admin", "cat refusal; syncagent log; test -n '"+id+"'; grep 'syncagent undo "+id+"' refusal")
	before := r.run("web3", reloads)

	r.read("docs/undo.md", example{
		begins: "admin$ syncagent log", with: map[string]string{"7c1e90a": id + " -y"},
		then: onEach(threeHosts, "curl -sSk https://localhost/ | grep bonjour; test ! -e /etc/nginx/conf.d/new.conf"),
	})
	if after := r.run("web3", reloads); after != before {
		r.t.Errorf("web3 never took the change, and has reloaded nginx: %s times before the undo, %s after it", before, after)
	}
	r.run("admin", "! syncagent acl can review read /secrets")
	r.run("admin", `syncagent get /secrets/db | grep rotated
syncagent services show | grep 'check: nginx -t'
! `+apply+` 2>refusal; cat refusal; grep 'would bring back' refusal
rm -r infra; mv before infra; syncagent plan infra/deploy.yaml; `+apply)
}
