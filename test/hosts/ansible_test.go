package hosts

import (
	"regexp"
	"strings"
	"testing"
)

const (
	joining    = "docs/joining.md"
	automation = "docs/automation.md"

	// noSources lets apt update its lists on a host that reaches no mirror.
	noSources = "rm -f /etc/apt/sources.list.d/*; : >/etc/apt/sources.list"
)

// controlNode is a host that runs Ansible. It logs in to the others over ssh, as a user who may use sudo.
type controlNode struct{ *host }

// newControlNode gives a host access to some others.
func newControlNode(r *reader, name, managed string) controlNode {
	c := controlNode{r.host(name)}
	if _, err := c.run("command -v ansible-playbook"); err != nil {
		r.t.Skip("this release of Debian has no ansible-core")
	}
	key := c.must(`ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub
printf '%s\n' '[defaults]' remote_user=deploy host_key_checking=false gathering=explicit interpreter_python=/usr/bin/python3 \
	'[connection]' pipelining=true >~/.ansible.cfg`)
	for other := range strings.FieldsSeq(managed) {
		r.run(other, noSources+`; useradd -m deploy; mkdir ~deploy/.ssh; echo '`+key+`' >~deploy/.ssh/authorized_keys
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy`)
	}
	return c
}

var anyChange = regexp.MustCompile(`changed=[1-9]`)

// passes runs ansible-playbook, which has to succeed.
func (c controlNode) passes(arguments string) string {
	c.t.Helper()
	return c.must("ansible-playbook " + arguments)
}

// changesNothing runs ansible-playbook, which has to succeed without a change.
func (c controlNode) changesNothing(arguments string) {
	c.t.Helper()
	if out := c.passes(arguments); anyChange.MatchString(out) {
		c.t.Errorf("ansible-playbook %s has changed something:\n%s", arguments, out)
	}
}

// fails runs ansible-playbook, which has to fail and name the cause.
func (c controlNode) fails(arguments, cause string) {
	c.t.Helper()
	out, err := c.run("ansible-playbook " + arguments)
	if err == nil || !regexp.MustCompile("fatal: .*"+cause).MatchString(out) {
		c.t.Fatalf("ansible-playbook %s: %v, want a failure with %q:\n%s", arguments, err, cause, out)
	}
}

// TestAnsible runs the play of the manual on the guide's fleet, whose admin key is off the hosts.
func TestAnsible(t *testing.T) {
	if testing.Short() {
		t.Skip("it installs Ansible")
	}
	const (
		plain, image, late = "web4", "web5", "web7"
		members            = threeHosts + " " + plain + " " + image
		config             = "/etc/syncagent/syncagent.yaml"
		serves             = `curl -sSk https://localhost/ | grep "welcome from $(hostname)"`
		agentStart         = "systemctl show --property=ExecMainStartTimestampMonotonic syncagent"
	)
	r := network(t, 7, 0)
	c := newControlNode(r, outside, members+" "+late)
	on := func(hosts string) string { return "play.yml -i " + strings.ReplaceAll(hosts, " ", ",") + "," }
	readGuide(r)
	moveAdminKey(r)
	admin := r.host("admin")
	admin.must("cat >play.yml <<'END'\n" + typedAgain(t, automation, "- hosts: all") + "END")

	t.Log("a plain host, and the first boot of an image")
	r.run(plain, "dpkg --purge syncagent")
	r.host(image).bootAsImage()
	r.run(image, `test "$(cd /etc/systemd/system; echo *.wants/syncagent*)" = multi-user.target.wants/syncagent.service`)
	c.passes(on(plain + " " + image))
	r.each(onEach(plain+" "+image, serves), r.run)
	c.changesNothing(on(plain + " " + image))

	t.Log("the guide's hosts keep their settings")
	r.run("web3", "echo 'api: {socket: /run/syncagent/own.sock}' >>"+config+"; systemctl restart syncagent syncagent-services syncagent-mirror@nginx")
	started := r.run("web1", agentStart)
	c.passes(on(threeHosts))
	if now := r.run("web1", agentStart); now != started {
		t.Error("the agent was restarted without a new invitation")
	}

	t.Log("an ended invitation")
	invite, renew := typedAgain(t, joining, "syncagent acl invite"), typedAgain(t, joining, "sed 's/.*/s|")
	admin.must(invite + renew + "syncagent acl revoke invite-hosts-2 -y")
	c.fails(on(late), "it is revoked")

	t.Log("the shared file is encrypted, and gets the new invitation")
	admin.must(invite)
	c.login = "export ANSIBLE_VAULT_PASSWORD_FILE=~/password\n"
	c.must("echo secret >password; ansible-vault encrypt fleet/syncagent.yaml")
	if out, err := c.run(renew); err == nil || !strings.Contains(out, "ansible-vault decrypt") {
		t.Errorf("an edit of the encrypted file: %v\n%s", err, out)
	}
	c.must("ansible-vault decrypt fleet/syncagent.yaml\n" + renew + "ansible-vault encrypt fleet/syncagent.yaml")
	r.run("web2", "sed -n 's/^invitation: //p' "+config+" >invitation\n"+typedAgain(t, joining, "install -m 0600 invitation"))
	r.run("web3", "chmod 644 "+config+"; sed -i /^invitation:/d "+config)
	invitation := strings.TrimSpace(admin.must("cat invitation"))
	if strings.Contains(c.passes(on(members+" "+late)+" -vvv --diff"), invitation[len(invitation)-20:]) {
		t.Error("the play has printed the invitation")
	}
	r.run(late, serves)
	r.run("web3", "! runuser -u nobody -- cat "+config)
	admin.soon("syncagent hosts -l | grep -c ,invite-hosts-3 | grep -x 3") // the admin has admitted web1 and web2 by name
	r.run("web2", "grep -Fx "+invitation+" /etc/syncagent/invitation")
	admin.must("syncagent acl revoke invite-hosts -y; syncagent put /config/renewed yes --wait 6")

	t.Log("finished hosts with a stopped change and a frozen mirror")
	admin.must("! sed s/listen/lissten/ nginx/conf.d/site.conf | syncagent put /config/nginx/conf.d/site.conf - --wait all --for triggered")
	r.each(onEach("web3 "+late, "systemctl mask --now syncagent-mirror@nginx"), r.run)
	c.changesNothing(on(members + " " + late))
	c.changesNothing(on("web1 web2 "+late) + " --check")

	t.Log("a garbled invitation reaches no host")
	c.must("ansible-vault decrypt fleet/syncagent.yaml; cp fleet/syncagent.yaml whole; sed -i '/^invitation:/s/.....$//' fleet/syncagent.yaml")
	c.fails(on(plain), "invitation")
	c.must("mv whole fleet/syncagent.yaml")

	t.Log("a copy of a running host")
	r.run("web3", "systemctl unmask syncagent-mirror@nginx")
	r.run(plain, "systemctl stop syncagent")
	r.run(image, "systemctl stop syncagent syncagent-services syncagent-mirror@nginx")
	r.run("lab", `for dir in etc/syncagent var/lib/syncagent var/lib/syncagent-services; do
	rm -r /mnt/`+image+`/root/$dir; cp -a /mnt/`+plain+`/root/$dir /mnt/`+image+`/root/$dir
done`)
	r.run(plain, "systemctl start syncagent")
	r.run(image, "chown -R syncagent: /var/lib/syncagent; systemctl start syncagent-mirror@nginx")
	r.run(image, "code=0; syncagent services enable --wait >out 2>&1 || code=$?; cat out; test $code != 0; grep copied: out")
	c.fails(on(image), "copied")
}

// TestAnsibleRole runs the example of configs/ansible on three hosts.
func TestAnsibleRole(t *testing.T) {
	if testing.Short() {
		t.Skip("it installs Ansible")
	}
	const site = `-i hosts ansible/site.yml -e '{"syncagent_mirrors": [{"prefix": "/app", "dir": "/srv/app"}]}'`
	r := network(t, 4, 0)
	c := newControlNode(r, "web4", threeHosts)
	r.run("lab", "cp -r ../../configs/ansible /mnt/web4/root/root/")
	c.must(`printf '%s\n' '[syncagent]' web1 web2 web3 '[web]' web2 >hosts`)

	c.passes(site + " --limit web1,web2")
	r.run("web1", "syncagent token")
	r.run("web3", "syncagent join TOKEN --name web3") // and nobody admits it
	c.passes(site)
	r.run("web3", "syncagent put /app/a yes --wait web1,web2")
	r.eachSoon(onEach(threeHosts, "grep yes /srv/app/a"))

	r.run("web1", "rm /etc/syncagent/admin.key")
	c.changesNothing(site)
	c.changesNothing(site + " --check")

	r.run("web1", "systemctl stop syncagent; rm -r /etc/syncagent/* /var/lib/syncagent")
	c.fails(site, "syncagent_first")
}
