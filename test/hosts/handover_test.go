package hosts

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestHandover: the first host is destroyed, and the admin key is replaced from a laptop, web3. Then a host joins by an invitation, and
// all hosts are lost and restored from a backup.
func TestHandover(t *testing.T) {
	const remote = " --server https://web2:7426 --ca ca.crt --key-file me.key"
	page, err := os.ReadFile("../../docs/admin-keys.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?m)^laptop\\$ [^`]*").Find(page)
	if block == nil {
		t.Fatal("docs/admin-keys.md has no commands for a laptop")
	}
	r := network(t, 4, 2)
	r.each(`web2: cd /etc/syncagent; syncagent cert server --dir .; chgrp syncagent server.key; chmod 640 server.key; sed -i 's|^    listen: ""|    listen: 0.0.0.0:7426|; s|^    cert: ""|    cert: /etc/syncagent/server.crt|; s|^    key: ""|    key: /etc/syncagent/server.key|' syncagent.yaml; systemctl restart syncagent
		web1: syncagent acl admit "$(syncagent id new me)" --group ''; syncagent acl show >policy.txt; sed -i '/^serial/a me / rw' policy.txt; syncagent acl apply policy.txt
		lab: install -m 600 /mnt/web1/root/root/me.key /mnt/web1/root/etc/syncagent/admin.key /mnt/web2/root/etc/syncagent/ca.crt /mnt/web3/root/root/`, r.run)
	r.host("web1").soon("syncagent put /conf/a kept --wait web2")
	r.run("web1", lost)
	r.run("web3", "syncagent acl retire web1 --admin-key - <admin.key"+remote)

	r.console(strings.ReplaceAll(string(block), "laptop$", "web3$"))
	r.each(`web3: ! syncagent acl invite @hosts --admin-key admin.key`+remote+`
		web3: cat new.key | syncagent acl invite @hosts --admin-key -`+remote+` >invitation
		lab: install -m 600 /mnt/web3/root/root/invitation /mnt/web4/root/root/; install -m 600 /mnt/web3/root/root/new.key /mnt/web1/root/root/
		web4: syncagent join @invitation; systemctl enable --now syncagent`, r.run)
	r.host("web4").soon("syncagent get /conf/a | grep kept; syncagent put /conf/b invited --wait web2")

	r.each(`web2: syncagent backup backup
		lab: cp /mnt/web2/root/root/backup /mnt/web1/root/root/
		web2: `+lost+`
		web4: `+lost+`
		web1: syncagent restore-backup --dry-run backup --admin-key new.key
		web1: syncagent join TOKEN --name web5; syncagent restore-backup backup --admin-key new.key; systemctl enable --now syncagent
		web1: syncagent token --admin-key new.key
		web2: syncagent join TOKEN --name web6; systemctl enable --now syncagent
		web1: syncagent acl admit 'identity web6 12D3KooW...' --admin-key new.key`, r.run)
	r.host("web2").soon("syncagent get /conf/a | grep kept; syncagent get /conf/b | grep invited")
}
