package hosts

import (
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

const runbooksPage = "docs/runbooks.md"

// runbooks returns the two parts of the page. TestOnCall types the first, and TestRoutine the second.
func runbooks(t *testing.T) (incidents, routine string) {
	t.Helper()
	return cutPage(t, runbooksPage, "## Applications")
}

// Scripts that make what a reader of the page has already.
const (
	// hasShop starts an application that notes the files that it was started with.
	hasShop = `printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c "cat /etc/shop/* >/run/started-with; true"' ` +
		`>/etc/systemd/system/shop.service; systemctl start shop`

	hasUnits = `mkdir -p units/nginx.service.d; cd units; printf '[Service]\nExecStart=/bin/true\n' >report.service; ` +
		`printf '[Timer]\nOnCalendar=daily\n[Install]\nWantedBy=timers.target\n' >report.timer; printf '[Service]\nLimitNOFILE=9999\n' >nginx.service.d/limits.conf`

	// buildsPackages makes two versions of a package, whose configuration file the guide's mirror manages.
	buildsPackages = `for v in 1 2; do mkdir -p demo$v/DEBIAN demo$v/etc/nginx; echo /etc/nginx/demo >demo$v/DEBIAN/conffiles; echo packaged$v >demo$v/etc/nginx/demo; ` +
		`printf 'Package: demo\nVersion: %s\nArchitecture: all\nMaintainer: none\nDescription: none\n' $v >demo$v/DEBIAN/control; dpkg-deb -b demo$v; done`

	// dependents are a secret in memory and a job, which the page must find before syncagent goes.
	dependents = `syncagent put /config/token/value secret
{ syncagent services show; echo '    - {name: token, prefix: /config/token, dir: /run/token}'; } | syncagent services apply - --wait all`
)

// allOK is the step that waits until no host has a problem.
const allOK = "admin: syncagent hosts | tee /dev/stderr | grep -c '^web.* ok ' | grep -x 3\n"

// withEditor returns what a reader writes in place of "syncagent" to have a command edit the text.
func withEditor(command string) map[string]string {
	return map[string]string{"syncagent": `EDITOR="` + command + `" syncagent`}
}

// inText returns a command that the page gives in a sentence or a table.
func inText(r *reader, command string) string {
	r.t.Helper()
	if !strings.Contains(textOf(r.t, runbooksPage), "`"+command+"`") {
		r.t.Fatalf("%s does not have the command %q", runbooksPage, command)
	}
	return command
}

// TestRoutine types the routine work on the guide's fleet, from the admin's machine, and ends with hosts that serve without syncagent.
func TestRoutine(t *testing.T) {
	testkit.Slow(t)
	r := network(t, 6, 0)
	r.each(onEach("web2 web3", hasShop), r.run)
	readGuide(r)
	moveAdminKey(r)
	r.run("admin", `syncagent services show | sed '/name: nginx$/a\      hold: 2s' | syncagent services apply - --wait all`)

	// calls changes a block after it has called a function. That is the place for steps that the page gives in its text.
	calls := func(steps func(*reader)) func(string) string {
		return func(block string) string { steps(r); return block }
	}
	const served = "curl -sSk https://localhost/ | grep welcome"
	_, routine := runbooks(t)
	r.readText(runbooksPage, routine, []example{
		{begins: "syncagent acl admit web2", on: "admin", before: "admin: mkdir shop; echo first >shop/shop.ini"},
		{begins: "syncagent acl edit", on: "admin", with: withEditor("echo " + inText(r, "@shop /apps/shop read") + " >>")},
		r.entry(`"@shop":`),
		r.addEntries(onEach("web2 web3", "grep first /run/started-with") + "web1: test ! -e /etc/shop"),

		{begins: "syncagent import units", on: "admin", before: "admin: " + hasUnits},
		r.entry("  mirrors:\n    - name: units"),
		{
			begins: "syncagent export /config/nginx copy", on: "admin", adapt: calls((*reader).addEntriesAsLinked),
			then: "admin: syncagent import copy /config/nginx --delete 2>&1 | grep '0 written, 3 unchanged, 0 deleted'\n" +
				onEach(threeHosts, "systemctl is-active report.timer; systemctl show nginx | grep LimitNOFILE=9999"),
		},

		{
			begins: "syncagent acl edit", on: "admin", with: withEditor("sed -i '/^group *@shop/s/ web3[^ ]*//'"),
			then: "web3: syncagent status | grep mirror-held; systemctl is-active shop",
		},
		{begins: "syncagent mirror confirm", on: "web3", then: "web3: test ! -e /etc/shop/shop.ini\n" + allOK},
		{begins: "syncagent hosts", on: "admin", adapt: calls(func(r *reader) { reboot(r, "web2"); r.eachSoon(allOK) })},
		{
			begins: "echo 'Dpkg::Options", on: "web3",
			before: "web3: " + buildsPackages + "; dpkg -i demo1.deb\nadmin: syncagent put /config/nginx/demo stored --wait all --for triggered",
			then:   "web3: apt-get install -y ./demo2.deb; grep stored /etc/nginx/demo; grep packaged2 /etc/nginx/demo.dpkg-dist",
		},
		{begins: "syncagent acl admit \"$(", on: "admin", then: "admin: syncagent put /by ann --key-file ann.key; syncagent history /by | grep -w ann"},

		{begins: "syncagent import shop", on: "admin", before: "web2: systemctl start shop\nadmin: echo second >shop/shop.ini", then: "web2: grep second /run/started-with"},
		{
			begins: "syncagent import nginx", on: "admin", with: map[string]string{"syncagent": "SYNCAGENT_CONFIG=fleet/keyless.yaml syncagent"},
			before: "admin: syncagent services show >services.yaml; syncagent acl show >policy.txt; " + withoutAdminKey, then: "admin: syncagent get /config/nginx/demo",
		},
		{begins: "ssh root@web2", adapt: func(block string) string { deployWithoutWeb1(r, block); return block }},

		{begins: "web3$ syncagent status"},
		{begins: "syncagent ls /", except: "lookAtFleet types it below"},
		{begins: "hosts=", except: "lookAtFleet types it below"},
		{begins: "syncagent backup", on: "web1", then: "admin: " + inText(r, "syncagent get /backups/done")},

		{begins: "syncagent export", on: "admin", then: "admin: tar -tf values.tar | grep config/nginx/tls/www.key", adapt: calls(func(r *reader) {
			lookAtFleet(r)
			removeShop(r)
			r.run("admin", dependents)
		})},
		{
			begins: "systemctl stop syncagent-services", on: threeHosts, with: map[string]string{" || true": " >>found"},
			before: onEach(threeHosts, "echo '30 3 * * * root syncagent backup /var/backups/syncagent' >/etc/cron.d/nightly"),
			then:   onEach(threeHosts, "grep /run/token found; grep /etc/cron.d/nightly found"),
		},
		{begins: "apt purge", on: threeHosts, with: map[string]string{"purge": "purge -y"}, then: onEach(threeHosts, served+"; grep secret /run/token/value")},
	})
	reboot(r, "web3")
	r.host("web3").soon(served + "; systemctl is-active report.timer; ! command -v syncagent")
}

func reboot(r *reader, name string) {
	r.t.Helper()
	r.host(name).stop()
	if err := r.host(name).boot(); err != nil {
		r.t.Fatal(err)
	}
}

// lookAtFleet types the commands of the page that change nothing. They take a moment, so TestRecipes types them too.
func lookAtFleet(r *reader) {
	r.t.Helper()
	for command, want := range map[string]string{
		"syncagent hosts":                       "VERSION",
		"syncagent hosts -l":                    "INVITATION",
		"syncagent acl show":                    "@trusted",
		"syncagent acl log":                     "SERIAL",
		"syncagent services show":               "/config/nginx",
		"syncagent hosts /syncagent/services":   "web3",
		"syncagent history /config/ --since 1d": "/config/nginx/conf.d/site.conf",
	} {
		r.host("admin").soon(inText(r, command) + " >said; grep -F " + want + " said")
	}
	r.run("admin", "{\n"+typedAgain(r.t, runbooksPage, "syncagent ls /")+"} >said; grep '^/config/nginx/tls/www.crt notAfter=' said")
	r.host("admin").soon(typedAgain(r.t, runbooksPage, "hosts="))
}

// deployWithoutWeb1 lets web2 serve the admin's machine too, and stops the agent of web1 for one write.
func deployWithoutWeb1(r *reader, block string) {
	r.t.Helper()
	setup, _, _ := strings.Cut(typedAgain(r.t, "docs/remote.md", "syncagent cert server"), "cp /etc/syncagent/ca.crt")
	r.run("web2", strings.ReplaceAll(setup, "web1", "web2"))
	r.run("lab", "cp /mnt/web2/root/etc/syncagent/ca.crt /mnt/"+outside+"/root/root/web2.crt") // these hosts have no sshd
	r.run("admin", strings.Replace(block, "ssh root@web2 cat /etc/syncagent/ca.crt", "cat web2.crt", 1))

	r.run("web1", "systemctl stop syncagent")
	r.host("admin").soon("syncagent put /config/release 2 --wait connected")
	r.run("admin", "(\n"+typedAgain(r.t, runbooksPage, "hosts=")+") >said || code=$?; test $code = 2; grep web1 said")
	r.run("web1", "systemctl start syncagent")
	r.eachSoon(allOK)
}

// removeShop takes the steps of "Remove an application".
func removeShop(r *reader) {
	r.t.Helper()
	r.run("admin", `EDITOR="sed -i '/@shop/,\$d'" `+inText(r, "syncagent services edit --wait all"))
	r.run("web2", "systemctl stop shop; rm -r /etc/shop/shop.ini")
	r.run("admin", inText(r, "syncagent rm -r /apps/shop")+" -y")
	r.run("admin", `EDITOR="sed -i /@shop/d" `+inText(r, "syncagent acl edit"))
	r.eachSoon("web2: syncagent acl show >policy.txt; ! grep @shop policy.txt\nweb2: syncagent status >status; ! grep shop status\n" + allOK)
}
