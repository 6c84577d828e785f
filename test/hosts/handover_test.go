package hosts

import (
	"strings"
	"testing"
)

// pins returns a script that makes the key whose ID is in a file the only admin of a host, and restarts its agent.
func pins(file string) string {
	return `id=$(grep -o '12D3KooW\w*' ` + file + `); sed -i "/^admins:/,/^[a-z#]/{/^ *- /d}; s/^admins:.*/admins: [$id]/" /etc/syncagent/syncagent.yaml; systemctl restart syncagent`
}

// TestHandover: the first host is destroyed, and the admin key is replaced from a laptop, web3. web4 joins by an invitation. Then the key
// is stolen, its successor is lost, and two admins change the policy at once. At last all hosts are lost and restored from a backup.
func TestHandover(t *testing.T) {
	const (
		remote    = " --server https://web2:7426 --ca ca.crt --key-file me.key"
		notesGood = "web2: syncagent acl show | awk '/^serial/ {print $2}' >good\n"
	)
	goodSerial := map[string]string{"SERIAL": "$(cat good)"}
	adds := func(rule string) string {
		return "syncagent acl show | sed '/^serial/a " + rule + "' >policy.txt; syncagent acl apply policy.txt --admin-key admin.key"
	}
	r := network(t, 4, 2)
	r.each(`web2: cd /etc/syncagent; syncagent cert server --dir .; chgrp syncagent server.key; chmod 640 server.key; sed -i 's|^    listen: ""|    listen: 0.0.0.0:7426|; s|^    cert: ""|    cert: /etc/syncagent/server.crt|; s|^    key: ""|    key: /etc/syncagent/server.key|' syncagent.yaml; systemctl restart syncagent
		web1: syncagent acl admit "$(syncagent id new me)" --group ''; syncagent acl show >policy.txt; sed -i '/^serial/a me / rw' policy.txt; syncagent acl apply policy.txt
		lab: install -m 600 /mnt/web1/root/root/me.key /mnt/web1/root/etc/syncagent/admin.key /mnt/web2/root/etc/syncagent/ca.crt /mnt/web3/root/root/`, r.run)
	r.host("web1").soon("syncagent put /conf/a kept --wait web2")
	r.run("web1", lost)
	r.run("web3", "syncagent acl retire web1 --admin-key - <admin.key"+remote)

	r.readBetween(keysPage, "Replace the admin key", "",
		example{begins: "laptop$", adapt: strings.NewReplacer("laptop$", "web3$").Replace, then: "web3: ! syncagent acl invite @hosts --admin-key admin.key" + remote},
		example{
			begins: "web2$ syncagent acl log", with: goodSerial,
			before: `web3: cat new.key | syncagent acl invite @hosts --admin-key -` + remote + ` >invitation
				lab: install -m 600 /mnt/web3/root/root/invitation /mnt/web4/root/root/; install -m 600 /mnt/web3/root/root/new.key /mnt/web2/root/root/admin.key
				web4: syncagent join @invitation; systemctl enable --now syncagent
				` + notesGood + "web2: " + adds("me /thief read"),
			then: `web4: syncagent get /conf/a | grep kept; syncagent put /conf/b invited --wait web2
				web4: syncagent acl show >policy.txt; ! grep thief policy.txt
				web2: ! syncagent acl invite @hosts --admin-key admin.key`,
		},
		example{begins: "syncagent id new", on: "web2", before: notesGood + "web2: rm admin.key new.key", with: map[string]string{"new.key": "new.key >new.id"}},
		example{begins: "admins:", except: "it replaces a line of the configuration, which the next example does first"},
		example{
			begins: "web2$ syncagent acl log", with: goodSerial,
			before: "lab: cp /mnt/web2/root/root/new.id /mnt/web4/root/root/\nweb2: " + pins("new.id") + "\nweb4: " + pins("new.id") + "\nweb2: ! syncagent get /conf/a",
			then:   "web4: syncagent get /conf/a | grep kept\nweb2: syncagent get /conf/b | grep invited",
		},
	)
	r.readBetween(policyPage, "Two admins changed the policy at once", "Remove a host",
		example{
			begins: "syncagent acl log", on: "web2",
			with: map[string]string{"syncagent acl edit": `EDITOR="sed -i -e '/^me .\(one\|two\) /d' -e '/^serial/a me /one read\nme /two read'" syncagent acl edit`},
			before: `lab: for host in web2 web4; do install -m 600 /mnt/web2/root/root/new.key /mnt/$host/root/root/admin.key; done
				web2: syncagent peers pause; ` + adds("me /one read") + `
				web4: ` + adds("me /two read") + `
				web2: syncagent peers resume; timeout 90 sh -c 'until syncagent status | grep policy-twins; do sleep 0.2; done'`,
			then: "web4: syncagent acl show | grep 'me /one'; ! syncagent status | grep policy-twins\nweb2: ! syncagent status | grep policy-twins",
		},
	)

	r.each(`web2: syncagent backup backup
		lab: install -m 600 /mnt/web2/root/root/backup /mnt/web2/root/root/new.key /mnt/web1/root/root/
		web2: `+lost+`
		web4: `+lost+`
		web1: syncagent restore-backup --dry-run backup --admin-key new.key
		web1: syncagent join TOKEN --name web5; syncagent restore-backup backup --admin-key new.key; systemctl enable --now syncagent
		web1: syncagent token --admin-key new.key
		web2: syncagent join TOKEN --name web6; systemctl enable --now syncagent
		web1: syncagent acl admit 'identity web6 12D3KooW...' --admin-key new.key`, r.run)
	r.host("web2").soon("syncagent get /conf/a | grep kept; syncagent get /conf/b | grep invited")
}
