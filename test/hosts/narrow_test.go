package hosts

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"
)

// These tests type the procedures of recovery and of the policy on each host of a network with narrow rights. web1 is the depot, web2 may
// only write, web3 and web4 read one prefix each, and web5 is a spare machine. A procedure must end with all values present, or with a
// refusal that names the depot. In that case it has to work there.

const (
	narrowRules = `group @depot web1
group @deploy web2
group @certs web3
group @conf web4
@depot peer
@deploy peer
@certs peer
@conf peer
@depot / rw
@deploy /certs write
@deploy /conf write
@certs /certs read
@conf /conf read
cn:grafana /certs read
`
	// narrowly accepts a backup of what the host may read.
	narrowly  = " $(case HERE in web2) echo --partial;; web3) echo --covers /certs;; web4) echo --covers /conf;; esac)"
	withKey   = " --admin-key /safe/admin.key"
	servesTLS = `cd /etc/syncagent; syncagent cert server --dir .; chgrp syncagent server.key; chmod 640 server.key; ` +
		`sed -i 's|^    listen: ""|    listen: 0.0.0.0:7426|; s|^    cert: ""|    cert: /etc/syncagent/server.crt|; ` +
		`s|^    key: ""|    key: /etc/syncagent/server.key|; s|^    client_ca: ""|    client_ca: /etc/syncagent/ca.crt|' syncagent.yaml; systemctl restart syncagent`
	overTLS   = " --server https://HERE:7426 --ca /etc/syncagent/ca.crt"
	marksTime = "all: date -u +%FT%TZ >was\nweb1: sleep 1"
	// A retired key keeps its name.
	freesName  = "web1: syncagent acl show | sed \"s/\\bweb5\\b/gone$(date +%s)/\" >policy.txt; syncagent acl apply policy.txt -y" + withKey + "\n"
	spareJoins = "web1: syncagent token" + withKey + "\nweb5: syncagent join TOKEN --name web5; systemctl enable --now syncagent\n"
	spareIsIn  = spareJoins + "web1: syncagent acl admit 'identity web5 12D3KooW...' --group @certs" + withKey + "\nweb5 soon: syncagent get /certs/key\n"
	spareGoes  = "web5: " + lost + "\nweb1: syncagent acl retire web5 -y" + withKey + "\n" + freesName
)

var (
	narrowHosts = []string{"web1", "web2", "web3", "web4"}
	// narrowValues is what each host must show after a procedure.
	narrowValues = map[string]string{
		"web1": "/certs/key k /conf/a a /conf/b b /db/password p", "web3": "/certs/key k", "web4": "/conf/a a /conf/b b",
	}
	policySerial = regexp.MustCompile(`(?m)^serial +\d+`)
	namesDepot   = regexp.MustCompile(`\bweb1\b`)
)

// A procedure has lines of "HOST: SCRIPT". The host may also be "here", "all" or "lab", and "HOST soon" repeats the script until it
// succeeds. HERE in a script is the name of the host on which the procedure is typed. Only the lines of typed may be refused.
type procedure struct{ name, before, typed, after string }

type narrowNetwork struct{ *reader }

func newNarrowNetwork(t *testing.T) narrowNetwork {
	n := narrowNetwork{network(t, 5, 4)}
	err := n.do("web1", `lab: for i in 1 2 3 4 5; do install -D -m 600 /mnt/web1/root/etc/syncagent/admin.key /mnt/web$i/root/safe/admin.key; done
		web1: syncagent rm /ready --wait all; rm /etc/syncagent/admin.key
		web1: { syncagent acl show | grep -e ^syncagent-policy -e ^network -e ^identity; printf '`+strings.ReplaceAll(narrowRules, "\n", `\n`)+`'; } >policy.txt
		web1: syncagent acl apply policy.txt -y --drop`+withKey+`; syncagent put /db/password p
		web2: syncagent put /certs/key k --wait all; syncagent put /conf/a a --wait all; syncagent put /conf/b b --wait all`)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// do runs lines until one fails.
func (n narrowNetwork) do(here, lines string) error {
	for line := range strings.Lines(strings.ReplaceAll(lines, "HERE", here)) {
		who, script, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if !ok {
			continue
		}
		who, soon := strings.CutSuffix(who, " soon")
		if soon {
			script = fmt.Sprintf("try() { %s; }; while [ $SECONDS -lt %.0f ]; do try >tried 2>&1 && exit; sleep 0.2; done; cat tried; syncagent status; exit 1",
				script, patience.Seconds())
		}
		names := []string{strings.Replace(who, "here", here, 1)}
		if who == "all" {
			names = narrowHosts
		}
		for _, name := range names {
			if err := n.try(name, script); err != nil {
				return err
			}
		}
	}
	return nil
}

// failure is a script that has failed.
type failure struct{ host, script, out string }

func (f *failure) Error() string { return fmt.Sprintf("%s$ %s\n%s", f.host, f.script, f.out) }

func (n narrowNetwork) try(name, script string) error {
	if name == "lab" {
		return inLab(script)
	}
	out, err := n.host(name).run("unset SYNCAGENT_TIMEOUT\n" + n.fill(script))
	if err != nil {
		return &failure{name, script, out}
	}
	n.token = cmp.Or(anyToken.FindString(out), n.token)
	for _, found := range anyIdentity.FindAllStringSubmatch(out, -1) {
		n.identity[found[1]] = found[0]
	}
	return nil
}

// allPresent waits until all hosts have the same policy, and show all values that they may read.
func (n narrowNetwork) allPresent() error {
	for end := time.Now().Add(patience); ; time.Sleep(betweenLooks) {
		err := n.compare()
		if err == nil || time.Now().After(end) {
			return err
		}
	}
}

// compare looks at all hosts once.
func (n narrowNetwork) compare() error {
	var looks errgroup.Group
	serials := make([]string, len(narrowHosts))
	for i, name := range narrowHosts {
		looks.Go(func() error {
			script := "syncagent acl show; set -- " + narrowValues[name] + `; while [ $# -gt 0 ]; do syncagent get $1 | grep -qx $2 || { echo $1 is wrong; exit 1; }; shift 2; done`
			out, err := n.host(name).run(script)
			serials[i] = policySerial.FindString(out)
			if err != nil || serials[i] == "" {
				return &failure{name, script, out}
			}
			return nil
		})
	}
	if err := looks.Wait(); err != nil {
		return err
	}
	if slices.Min(serials) != slices.Max(serials) {
		return fmt.Errorf("the policies of the hosts differ: %q", serials)
	}
	return nil
}

// typeOnEach types procedures on each of the four hosts.
func (n narrowNetwork) typeOnEach(procedures ...procedure) {
	for _, p := range procedures {
		for _, here := range narrowHosts {
			if err := n.typeOn(here, p); err != nil {
				n.t.Errorf("%s, on %s: %v", p.name, here, err)
				break // the other hosts would start from its leftovers
			}
		}
	}
}

func (n narrowNetwork) typeOn(here string, p procedure) error {
	if err := n.do(here, p.before); err != nil {
		return err
	}
	err := n.do(here, p.typed)
	n.t.Logf("%s, on %s: %v", p.name, here, err)
	if refusal, ok := err.(*failure); ok && here != "web1" { //nolint:errorlint // do wraps nothing
		if !namesDepot.MatchString(refusal.out) {
			n.t.Errorf("%s: the refusal does not name the depot: %v", p.name, refusal)
		}
		here = "web1"
		err = n.do(here, p.typed)
	}
	if err == nil {
		err = n.do(here, p.after)
	}
	if err != nil {
		return err
	}
	return n.allPresent()
}

func TestRecoveryOfValuesWithNarrowRights(t *testing.T) {
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // users have such keys
	if err != nil {
		t.Fatal(err)
	}
	const (
		mistake      = "web1: syncagent rm /conf/a --wait all; syncagent put /conf/b wrong --wait all\n"
		depotsBackup = "web1: syncagent backup /safe/backup\nlab: for i in 2 3 4 5; do cp /mnt/web1/root/safe/backup /mnt/web$i/root/safe/; done\n"
		importsOld   = "here: syncagent import old/ /conf --delete --dry-run; syncagent import old/ /conf --delete"
	)
	n := newNarrowNetwork(t)
	n.typeOnEach(
		procedure{name: "a nightly backup", typed: `here: echo '* * * * * root syncagent backup /var/backups/syncagent-day$(date +\%u)` + narrowly + `' >/etc/cron.d/syncagent-backup`},
		procedure{
			name: "restore a prefix", before: marksTime + "\n" + mistake,
			typed: "here: syncagent ls --deleted -l /conf; syncagent restore /conf --at $(cat was) --dry-run; syncagent restore /conf --at $(cat was) -y",
		},
		procedure{name: "bring back what was deleted", before: "web1: syncagent rm /conf/a --wait all", typed: "here: syncagent restore /conf --deleted"},
		procedure{
			name: "restore a version", before: "web1: syncagent put /certs/key k --wait all; syncagent put /certs/key wrong --wait all",
			typed: `here: syncagent history /certs/key -o json >versions; v=$(sed -n 2p versions | grep -o '"version":"[^"]*' | cut -d '"' -f 4); ` +
				"syncagent get /certs/key $v; syncagent restore /certs/key $v",
		},
		procedure{name: "a whole backup", typed: "here: syncagent backup whole"},
		procedure{
			name: "make and check a backup", before: "all: echo " + key.String() + " >key.txt",
			typed: "here: syncagent backup mine" + narrowly + "; syncagent backup mine.age --recipient " + key.Recipient().String() + narrowly + "\n" +
				"here: syncagent restore-backup --dry-run mine; syncagent restore-backup --dry-run mine.age --identity key.txt",
		},
		procedure{
			name: "old values from the host's own backup", before: mistake,
			typed: "here: rm -rf old; syncagent export /conf old/ --backup mine.age --identity key.txt\n" + importsOld,
		},
		procedure{
			name: "old values from the depot's backup", before: depotsBackup + mistake,
			typed: "here: rm -rf old; syncagent export /conf old/ --backup /safe/backup\n" + importsOld,
		},
		procedure{
			name: "a test copy", typed: "here: syncagent export / production.jsonl",
			after: "lab: cp /mnt/HERE/root/root/production.jsonl /mnt/web5/root/root/\n" +
				"web5: syncagent init --name test1; systemctl enable --now syncagent; syncagent import production.jsonl /; " + lost,
		},
		procedure{name: "reset the clock", typed: "here: syncagent doctor --reset-clock"},
		procedure{
			name:   "a snapshot",
			before: "here: systemctl stop syncagent; cp -a /var/lib/syncagent snapshot; systemctl start syncagent\nweb2 soon: syncagent put /conf/a a --wait all",
			typed:  "here: systemctl stop syncagent; rm -rf /var/lib/syncagent; mv snapshot /var/lib/syncagent; systemctl start syncagent",
		},
		procedure{
			name: "a damaged store", before: "here: systemctl stop syncagent; for f in /var/lib/syncagent/store/*.sst; do printf damage | dd of=$f bs=1 seek=40 conv=notrunc; done",
			typed: "here: systemctl start syncagent\nweb2 soon: syncagent put /conf/a a --wait all\nweb1 soon: syncagent put /db/password p\n" +
				"here soon: syncagent backup repaired" + narrowly + "\nhere: rm -rf /var/lib/syncagent/store.damaged-*; systemctl restart syncagent",
		},
		procedure{name: "the backup of the night", typed: "here soon: syncagent restore-backup --dry-run $(ls -t /var/backups/syncagent-day? | head -n 1)"},
	)
}

func TestRecoveryOfHostsWithNarrowRights(t *testing.T) {
	if !*long {
		t.Skip("takes minutes: -long")
	}
	const (
		everywhere = "lab: for i in 1 2 3 4 5; do cp /mnt/HERE/root/root/backup /mnt/web$i/root/safe/backup-HERE; done\n"
		admitSpare = "here: syncagent acl admit 'identity web5 12D3KooW...' --group @certs" + withKey + "\nweb5 soon: syncagent get /certs/key\n"
		voidsLost  = `author=$(sed -n 's/.*(written by \([^,)]*\).*/\1/p' said); syncagent acl revoke $author --since 3650d >written; ` +
			"sed -i /hidden/d written; syncagent acl revoke $author --keep written -y" + withKey
	)
	n := newNarrowNetwork(t)
	n.typeOnEach(
		procedure{
			name: "another host is lost", before: spareIsIn + "web5: " + lost, after: "web5 soon: syncagent get /certs/key\n" + spareGoes,
			typed: "here: syncagent token" + withKey + "\nweb5: syncagent join TOKEN --name web5; systemctl enable --now syncagent\n" +
				"here: syncagent acl admit 'identity web5 12D3KooW...' --replace" + withKey,
		},
		procedure{
			name: "the host with the admin key is lost", after: spareGoes,
			typed: "here: syncagent token" + withKey + "\nweb5: syncagent join TOKEN --name web5; systemctl enable --now syncagent\n" + admitSpare,
		},
		procedure{
			name: "one identity runs twice", after: spareGoes,
			before: "lab: cp -a /mnt/HERE/root/etc/syncagent/. /mnt/web5/root/etc/syncagent/\nweb5: systemctl start syncagent\nweb1: syncagent token" + withKey,
			typed: "web5: systemctl stop syncagent; rm /etc/syncagent/identity.key; sed -i 's/^name: .*/name: web5/' /etc/syncagent/syncagent.yaml\n" +
				"web5: syncagent join TOKEN --name web5; systemctl start syncagent\n" + admitSpare,
		},
		procedure{name: "a backup in another place", typed: "here: syncagent backup backup" + narrowly + "\n" + everywhere},
	)
	for _, here := range narrowHosts[1:] {
		n.must("this host is lost", here, "here: "+lost+"\nweb1: syncagent token"+withKey+`
			here: syncagent join TOKEN --name HERE; systemctl enable --now syncagent
			web1: syncagent acl admit 'identity HERE 12D3KooW...' --replace`+withKey)
	}
	n.must("the depot is lost", "web3", "web1: "+lost+"\nhere: syncagent token"+withKey+`
		web1: syncagent join TOKEN --name web1; systemctl enable --now syncagent
		here: syncagent acl admit 'identity web1 12D3KooW...' --replace`+withKey+` 2>said && exit 1; grep -e --drop said
		here: syncagent acl admit 'identity web1 12D3KooW...' --replace --drop`+withKey+`
		web1 soon: syncagent get /conf/a
		web1: syncagent export /db old/ --backup /safe/backup-web1; syncagent import old/ /db --delete`)

	// Only the depot had the delete of /ready.
	n.must("no host has a delete", "web1", "web1: syncagent backup backup 2>said && exit 1; "+voidsLost+"; syncagent backup backup")

	// The only copy of a value goes with its author, and no host knows the path.
	n.must("no host has a value", "web1", `web1: systemctl stop syncagent
		web4: systemctl stop syncagent
		web2: syncagent put /conf/nameless v; sleep 2; systemctl stop syncagent; rm -rf /var/lib/syncagent/*; systemctl start syncagent
		web1: systemctl start syncagent
		web4: systemctl start syncagent
		web1 soon: ! syncagent backup backup 2>said && grep 'written by web2' said && grep 'No host has a value' said
		web1: `+voidsLost+`
		web2: `+lost+"\nweb1: syncagent token"+withKey+`
		web2: syncagent join TOKEN --name web2; systemctl enable --now syncagent
		web1: syncagent acl admit 'identity web2 12D3KooW...' --group @deploy`+withKey+`
		web1: syncagent backup backup`)

	if err := n.do("", "all: "+lost); err != nil {
		t.Fatal(err)
	}
	for _, maker := range []string{"web2", "web3", "web4", "web1"} { // the depot's backup comes last, and stays
		restore := "syncagent restore-backup /safe/backup-HERE" + withKey
		err := n.do(maker, "web5: "+lost+"\nweb5: "+restore+` --dry-run
			web5: syncagent join TOKEN --name web5
			web5: `+restore+" --group @depot 2>said; [ HERE = web1 ] || grep web1 said; systemctl enable --now syncagent")
		if err != nil {
			t.Errorf("all hosts are lost, with the backup of %s: %v", maker, err)
		}
	}
	if err := n.do("", "web5 soon: syncagent ls --count / | grep -x 4\nweb5: syncagent acl retire web2"+withKey+reachesNobody); err != nil {
		t.Error(err)
	}
}

// must types lines of which none may be refused.
func (n narrowNetwork) must(name, here, lines string) {
	n.t.Helper()
	err := n.do(here, lines)
	if err == nil {
		err = n.allPresent()
	}
	if err != nil {
		n.t.Fatalf("%s, on %s: %v", name, here, err)
	}
}

func TestPolicyWithNarrowRights(t *testing.T) {
	if !*long {
		t.Skip("takes minutes: -long")
	}
	const (
		edits  = "syncagent acl show >policy.txt; sed -i '/^serial/a "
		serial = "$(syncagent acl show | awk '/^serial/ {print $2}')"
	)
	n := newNarrowNetwork(t)
	n.typeOnEach(
		procedure{
			name: "change it",
			typed: "here: echo " + serial + " >serial; " + edits + "web3 /HERE read' policy.txt; syncagent acl check policy.txt; syncagent acl diff policy.txt\n" +
				"here: syncagent acl apply policy.txt" + withKey + "; syncagent acl log; syncagent acl can web3 read /HERE; syncagent acl revert $(cat serial) -y" + withKey,
		},
		procedure{
			name: "move a read right", after: "web1: " + edits + "@conf /conf read' policy.txt; sed -i '/^@certs \\/conf read/d' policy.txt; syncagent acl apply policy.txt -y" + withKey,
			typed: "here: " + edits + "@certs /conf read' policy.txt; syncagent acl apply policy.txt" + withKey + "\nweb3 soon: syncagent get /conf/a\n" +
				"here: syncagent acl show | grep -v '^@conf /conf read' >policy.txt; syncagent acl apply policy.txt -y" + withKey,
		},
		procedure{
			name: "a host comes and goes", before: spareJoins, after: freesName,
			typed: "here soon: syncagent acl pending | grep web5\nhere: syncagent acl admit web5 --group @certs" + withKey + "\nweb5 soon: syncagent get /certs/key\n" +
				"web5: syncagent compact; syncagent leave; " + lost + "\nhere: syncagent acl retire web5" + withKey,
		},
		procedure{
			name: "a host is stolen", after: "web5: " + lost + "\n" + freesName,
			before: spareIsIn + "web1: " + edits + "web5 /conf write' policy.txt; syncagent acl apply policy.txt" + withKey + "\n" +
				"web5 soon: syncagent put /conf/a a --wait all\nweb5: syncagent put /conf/b evil --wait all",
			typed: "here: syncagent acl revoke web5 --since 30d >written 2>said; grep /conf/a written >good || { cat said; false; }\n" +
				"here: syncagent acl revoke web5 --keep good -y" + withKey,
		},
		procedure{
			name:  "this host leaves",
			typed: "here: syncagent compact; syncagent leave --timeout 3s && [ HERE != web1 ] || { [ $? = 7 ] && [ HERE = web1 ]; }\nhere: systemctl restart syncagent",
		},
		procedure{
			name: "its name",
			typed: "here: syncagent acl show | sed 's/\\bHERE\\b/renamed/' >policy.txt; syncagent acl apply policy.txt -y" + withKey + "\n" +
				"here: sed -i 's/^name: .*/name: renamed/' /etc/syncagent/syncagent.yaml; systemctl restart syncagent",
			after: "here: syncagent acl show | sed 's/\\brenamed\\b/HERE/' >policy.txt; syncagent acl apply policy.txt -y" + withKey + "\n" +
				"here: sed -i 's/^name: .*/name: HERE/' /etc/syncagent/syncagent.yaml; systemctl restart syncagent",
		},
		procedure{
			name: "two changes at once", before: "here: syncagent peers pause; " + edits + "web3 /one-HERE read' policy.txt; syncagent acl apply policy.txt" + withKey + "\n" +
				"all: [ $(hostname) != $([ HERE = web1 ] && echo web2 || echo web1) ] || { " + edits + "web3 /two-HERE read' policy.txt; syncagent acl apply policy.txt" + withKey + "; }\n" +
				"here: syncagent peers resume\nall soon: syncagent status | grep policy-twins",
			typed: "here: syncagent acl log; syncagent acl show >policy.txt; syncagent acl apply policy.txt --merge -y" + withKey,
			after: "all soon: ! syncagent status | grep policy-twins",
		},
		procedure{
			name: "its address", typed: "here: ip address flush dev host0; ip address add 10.77.0.1${HOSTNAME#web}/24 dev host0",
			after: "web2 soon: syncagent put /conf/a a --wait all && syncagent put /certs/key k --wait all",
		},
		procedure{
			name: "all hosts that it knows have new addresses",
			before: "here: systemctl stop syncagent\n" +
				"all: ip address flush dev host0; ip address add 10.77.0.$(( $(echo HERE | tr -dc 0-9) + 1 ))${HOSTNAME#web}/24 dev host0\n" +
				"all: [ $HOSTNAME = HERE ] || { syncagent join $(syncagent token" + withKey + ") --peer 10.77.0.$(( $(echo HERE | tr -dc 0-9) + 1 ))$([ HERE = web1 ] && echo 2 || echo 1):7424; syncagent reload; }\n" +
				"here: systemctl start syncagent\nweb1: syncagent token" + withKey,
			typed: "here: syncagent join TOKEN --peer 10.77.0.$(( ${HOSTNAME#web} + 1 ))$([ HERE = web1 ] && echo 2 || echo 1):7424; syncagent reload",
			after: "web2 soon: syncagent put /conf/a a --wait all && syncagent put /certs/key k --wait all",
		},
	)
}

func TestKeysWithNarrowRights(t *testing.T) {
	if !*long {
		t.Skip("takes minutes: -long")
	}
	const (
		edits   = "syncagent acl show >policy.txt; sed -i '/^serial/a "
		newKey  = "rm -f new.key; syncagent id new --out new.key >new.id"
		spreads = "lab: for i in 1 2 3 4; do install -m 600 /mnt/HERE/root/root/new.key /mnt/web$i/root/safe/admin.key; cp /mnt/HERE/root/root/new.id /mnt/web$i/root/safe/admin.id; done\n"
		isAdmin = "here: " + edits + "# the new key signs' policy.txt; syncagent acl apply policy.txt" + withKey
	)
	n := newNarrowNetwork(t)
	n.must("serve TLS", "", "all: "+servesTLS)
	n.typeOnEach(
		procedure{
			name: "a client that signs for itself",
			typed: `here: syncagent acl admit "$(syncagent id new by-HERE --out me.key)" --group ''` + withKey + "\n" +
				"here: " + edits + "by-HERE / rw' policy.txt; syncagent acl apply policy.txt" + withKey + "\n" +
				"here: printf k >tls.key; syncagent put /certs/key @tls.key --key me.key --wait all",
			after: "web3: syncagent history /certs/key | grep by-HERE",
		},
		procedure{
			name:   "a program that reads from another host",
			before: "all: cd /etc/syncagent; [ -e grafana.crt ] || syncagent cert client grafana",
			typed:  "here: cd /etc/syncagent; syncagent get /certs/key --cert grafana.crt --key-file grafana.key" + overTLS,
		},
		procedure{
			name: "another admin key", after: spreads + isAdmin,
			typed: "here: " + newKey + "; syncagent acl handover new.key --key-file me.key" + overTLS + withKey,
		},
		procedure{
			name: "a stolen admin key", after: spreads + isAdmin + "\nweb1 soon: ! syncagent acl can web2 read /db",
			before: "all: syncagent acl show | awk '/^serial/ {print $2}' >good\nweb1: " + edits + "web2 / read' policy.txt; syncagent acl apply policy.txt" + withKey,
			typed:  "here: " + newKey + "; syncagent acl log; syncagent acl handover new.key --from $(cat good) -y" + withKey,
		},
		procedure{
			name: "pin a key by hand", before: "all: syncagent acl show | awk '/^serial/ {print $2}' >good\nhere: " + newKey + "\n" + spreads + "all: " + pins("/safe/admin.id"),
			typed: "here: syncagent acl log; syncagent acl revert $(cat good) -y" + withKey,
		},
	)
}
