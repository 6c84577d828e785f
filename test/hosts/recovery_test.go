package hosts

import (
	"testing"

	"filippo.io/age"
)

// reachesNobody follows a change of the policy on a host whose other members are lost.
const reachesNobody = " 2>said || grep 'on this host only' said"

// unconfirmed lets the command that ends with these words reach nobody.
func unconfirmed(end string) map[string]string { return map[string]string{end: end + reachesNobody} }

func TestRecovery(t *testing.T) {
	key, err := age.GenerateHybridIdentity() // its recipient is too long for a line of cron
	if err != nil {
		t.Fatal(err)
	}
	r := fleetOf(t, 4, 2)
	confirmed := map[string]string{"--replace": "--replace -y"}
	r.run("web1", "echo kept | syncagent put /config/a -; sleep 1; date -u +%FT%TZ >was; sleep 1; syncagent put /config/a mistake --wait all")
	r.read("docs/recovery.md",
		example{
			begins: "syncagent log /certs", on: "web1", with: map[string]string{"ID": lastChange},
			before: "web1: for value in old new; do syncagent put /certs/web/tls.key $value --wait all; done", then: "web2: syncagent get /certs/web/tls.key | grep old",
		},
		example{begins: "web1$ syncagent restore", with: map[string]string{"10m": "$(cat was)"}, then: "web2: syncagent get /config/a | grep kept"},
		example{begins: "web1$ syncagent ls --deleted", before: "web1: syncagent rm /config/a --wait all", then: "web2: syncagent get /config/a | grep kept"},
		example{begins: "syncagent backup", on: "web1", with: map[string]string{"age1...": key.Recipient().String()}, before: "web1: syncagent put /certs/web/tls.key old --wait all"},
		example{begins: "echo age1...", on: "web1", with: map[string]string{"age1...": key.Recipient().String()}, then: "web1: sed -i 's/^30 3 /* * /' /etc/cron.d/syncagent-backup"},
		example{begins: "syncagent restore-backup --dry-run", on: "web1", before: "web1: echo " + key.String() + " >key.txt"},
		example{
			begins: "web2$ install", with: confirmed, before: "web1: syncagent acl admit web2 --group @db\nweb2: syncagent id | awk 'NR == 1 {print $1}' >name; " + lost,
			then: "web2: syncagent id | grep -F -f name; syncagent get /config/a | grep kept\nweb1: syncagent put /ready again --wait all",
		},
		example{
			begins: "web1$ install", with: unconfirmed("--replace" + withKey),
			before: "web1: mkdir /safe; cp /etc/syncagent/admin.key /safe/; cp /var/backups/syncagent /safe/backup\n" +
				"lab: cp -a /mnt/web1/root/safe /mnt/web4/root/\nweb1: " + lost + "\nweb2: " + lost,
			then: "web2: " + startsFromFile + "\nweb2: syncagent get /config/a | grep kept\nweb1: syncagent acl admit web2 --replace -y" + withKey + "; syncagent put /ready again --wait all",
		},
		example{
			begins: "web4$ syncagent restore-backup", with: unconfirmed("retire web2" + withKey),
			before: "web1: " + lost + "\nweb2: " + lost, then: "web4: syncagent get /config/a | grep kept",
		},
		example{
			begins: "syncagent acl show >", on: "web1", then: "web1: syncagent get /config/a | grep kept; syncagent get /certs/web/tls.key | grep new",
			with: map[string]string{"syncagent acl show > /etc/syncagent/policy.txt": ":"}, // web1 has joined by a token
			before: "web4: syncagent token --admin-key /safe/admin.key\n" +
				"web1: syncagent join TOKEN --name web1; systemctl enable --now syncagent; install -m 600 /dev/null /etc/syncagent/admin.key\n" +
				"lab: cat /mnt/web4/root/safe/admin.key >/mnt/web1/root/etc/syncagent/admin.key\n" +
				"web4: syncagent acl admit 'identity web1 12D3KooW...' --replace --admin-key /safe/admin.key; syncagent put /certs/web/tls.key new --wait web1",
		},
		example{begins: "web1$ date"},
		example{begins: "syncagent export /certs old.tar", on: "web1", before: "web1: syncagent backup /var/backups/syncagent; syncagent put /certs/web/tls.crt new", then: "web1: ! syncagent get /certs/web/tls.crt"},
		example{begins: "syncagent export / /var/tmp/production.jsonl", on: "web1", then: "web1: grep config/a /var/tmp/production.jsonl"},
	)
	// Cron makes the backup of the night, which is every minute since the test changed it.
	for range 2 {
		if _, err := r.host("web1").run("timeout 35 sh -c 'until grep -q age-encryption.org /var/backups/syncagent-day?.age; do sleep 1; done'"); err == nil {
			return
		}
	}
	t.Error("cron makes no encrypted backup")
}
