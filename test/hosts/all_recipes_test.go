package hosts

import (
	"flag"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

var onlyRecipes = flag.String("recipes", "", "the recipes that TestRecipes types, such as secrets,etc; the default is all")

// A recipe is a page that continues the guide.
type recipe struct {
	name     string
	read     func(r *reader)               // types it on the guide's hosts, and leaves it working
	delivers func(r *reader, hosts string) // shows that it works on these hosts
}

var recipes = []recipe{
	{"certificates", readCertificates, certificatesDeliver},
	{"secrets", readSecrets, secretsDeliver},
	{"etc", readQuickEtc, etcDelivers},
	{"backends", readBackends, backendsDeliver},
	{"templates", readTemplates, templatesDeliver},
	{"remote", readRemote, remoteDelivers},
	{"admins", readAdmins, adminsFollow},
}

// outside is the machine of the admin, of the CI job and of the certificate authority. It never runs an agent.
const outside = "web6"

// applicationsOfImage is what the image of each host has beside its packages: the application shop, which notes the password that it
// was started with, and the group of a mail server.
const applicationsOfImage = `useradd -r shop; mkdir /etc/shop; echo changeit >/etc/shop/keystore-password
printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=/bin/sh -c "cat /run/shop-secrets/db-password >/run/started-with; true"' \
	'[Unit]' StartLimitIntervalSec=0 >/etc/systemd/system/shop.service
systemctl start shop
groupadd -f ssl-cert; install -d -g ssl-cert -m 710 /etc/ssl/private`

// TestRecipes types the guide, moves the admin key away, and types all recipes on that fleet. Then two hosts join, and each recipe
// must deliver on all five. It is the longest test, so its file comes first.
func TestRecipes(t *testing.T) {
	const fiveHosts = threeHosts + " web4 web5"
	chosen := slices.DeleteFunc(slices.Clone(recipes), func(p recipe) bool {
		return *onlyRecipes != "" && !slices.Contains(strings.Split(*onlyRecipes, ","), p.name)
	})
	r := network(t, 6, 0)
	step := func(name string, do func()) {
		began := time.Now()
		do()
		t.Log(name, "took", time.Since(began).Round(time.Second))
	}
	for name := range strings.FieldsSeq(fiveHosts) {
		r.run(name, applicationsOfImage+"\n"+defaultRoute)
	}
	step("the guide", func() { readGuide(r) })
	step("moving the admin key", func() { moveAdminKey(r) })
	if testing.Short() { // each of the deploys to nginx would wait for two probes of ten seconds
		r.run("admin", `syncagent services show | sed '/name: nginx$/a\      hold: 2s' | syncagent services apply - --wait all`)
	}
	for _, p := range chosen {
		step(p.name, func() { p.read(r) })
	}
	step("looking at the fleet", func() { lookAtFleet(r) })
	step("adding hosts", func() { addHosts(r) })

	r.run("admin", "sed -i s/welcome/last/ nginx/conf.d/site.conf; syncagent import nginx /config/nginx --wait all --for triggered")
	for _, p := range chosen {
		step("the last deploy of "+p.name, func() { p.delivers(r, fiveHosts) })
	}
	r.eachSoon(onEach(fiveHosts, `curl -sSk https://localhost/ | grep "last from $(hostname)"; test ! -e /etc/syncagent/admin.key`) +
		"admin: syncagent hosts | tee /dev/stderr | grep -c '^web.* ok ' | grep -x 5")
	if *onlyRecipes == "" {
		loseRenewalHost(r)
	}
}

// moveAdminKey takes the guide's first step before one relies on the fleet, and makes the hosts "admin" and "ci".
func moveAdminKey(r *reader) {
	r.run("web1", typedAgain(r.t, remotePage, "syncagent cert server"))

	admin, job := *r.host(outside), *r.host(outside)
	r.hosts = maps.Clone(r.hosts) // the test's cleanup stops each host of the other map
	r.hosts["admin"], r.hosts["ci"] = &admin, &job
	admin.must("mkdir job")
	job.login = `cd job; export CI_KEY="$(cat ci.key)"` + "\n"

	// These hosts have no sshd.
	for line := range strings.Lines(typedAgain(r.t, remotePage, "scp")) {
		local, remote, _ := strings.Cut(line, " && ssh root@web1 ")
		switch {
		case strings.HasPrefix(line, "scp"):
			r.run("lab", "cd /mnt/"+outside+"/root/root; "+strings.NewReplacer("scp", "cp", "root@web1:", "/mnt/web1/root/root/").Replace(line))
		case strings.HasPrefix(line, "export"):
			admin.login += line
		default:
			admin.must(local)
			r.run("web1", remote)
		}
	}
	admin.soon("syncagent put /ready yes --wait all")
}

// addHosts starts web4 as cloud-init would, and web5 as a host of an autoscaling group.
func addHosts(r *reader) {
	var cloud struct {
		Files    []struct{ Path, Permissions string } `yaml:"write_files"`
		Commands []string                             `yaml:"runcmd"`
	}
	if err := yaml.Unmarshal([]byte(typedAgain(r.t, automation, permanentUserData)), &cloud); err != nil {
		r.t.Fatal(err)
	}
	file := cloud.Files[0]

	r.console(typedAgain(r.t, joining, "admin$ syncagent acl invite"))
	r.run("lab", "cd /mnt/"+outside+"/root/root; cp fleet/syncagent.yaml /mnt/web4/root/root/; install -m 600 invitation /mnt/web5/root/root/")
	r.run("web5", "mv invitation /run/\n"+typedAgain(r.t, joining, "syncagent join @"))
	r.run("web4", "install -m "+file.Permissions+" syncagent.yaml "+file.Path+"\n"+strings.Join(cloud.Commands, "\n"))
	r.host("admin").soon("syncagent hosts /syncagent/services | grep -c '^web' | grep -x 5; syncagent hosts /syncagent/services")
}
