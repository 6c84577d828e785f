package hosts

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"syncagent/internal/test/testkit"
)

const (
	lockPage = "docs/restart-lock.md"
	healthy  = "curl -fsS http://localhost:2381/health"
	// statusSays searches the status for a text. The table wraps its lines.
	statusSays = `syncagent status | tr -s ' \n' ' ' | grep`
	etcdctl    = "etcdctl --cacert /root/tls/ca.crt --cert /root/tls/tls.crt --key /root/tls/tls.key --endpoints https://web1:2379,https://web2:2379,https://web3:2379"
)

// recordRestarts has systemd note when etcd goes down and is up again. A pause makes each start slow enough for restarts to overlap.
const recordRestarts = `mkdir -p /etc/systemd/system/etcd.service.d
cat >/etc/systemd/system/etcd.service.d/record.conf <<'END'
[Service]
ExecStop=+/bin/sh -c 'date "+%%s%%N down" >>/run/restarts'
ExecStartPre=/bin/sleep 2
ExecStartPost=+/bin/sh -c 'date "+%%s%%N up" >>/run/restarts'
END
systemctl daemon-reload`

// startClient writes one key after the other until /run/enough exists, and tries each for three seconds.
const startClient = `cp -r /etc/etcd/tls /root/tls
cat >/root/client <<'END'
n=0
until [ -e /run/enough ]; do
	n=$((n + 1))
	if timeout 3 sh -c "until ` + etcdctl + ` --dial-timeout 1s --command-timeout 1s put key$n x; do :; done"; then
		echo key$n >>/run/written
	else
		date "+key$n at %T" >>/run/lost
	fi
	sleep 0.3
done
END
systemd-run --unit client sh /root/client`

// TestRestartLock types the page on the guide's fleet, and takes etcd through every cause of a restart while a client writes.
func TestRestartLock(t *testing.T) {
	testkit.Slow(t)
	if !isDebian12() {
		t.Skip("it needs the etcd and the openssl of Debian 12")
	}
	r := network(t, 3, 0)
	readGuide(r)
	allHealthy := onEach(threeHosts, healthy)
	apply := typedAgain(t, lockPage, "syncagent services edit")
	edit := func(script string) {
		r.run("admin", "cat >edit.sh <<'EDIT'\n"+script+"\nEDIT\nexport EDITOR='sh edit.sh'\n"+strings.Replace(apply, "--wait all", "--wait all --timeout 5m", 1))
	}
	r.read(lockPage,
		example{begins: "apt install", on: threeHosts, with: map[string]string{"apt install": "dpkg -s"}},
		example{begins: "@etcd /etcd/{self}", on: "admin", saveAs: "etcd.rules"},
		example{begins: "syncagent acl admit", on: "admin", with: map[string]string{"syncagent acl edit": "EDITOR='cat etcd.rules >>' syncagent acl edit"}},
		example{begins: "openssl req", on: "admin"},
		r.entry(`"@etcd":`),
		r.addEntries(allHealthy),
		example{begins: "      on_change:", then: allHealthy, adapt: func(lines string) string {
			r.run("web1", startClient)
			for name := range strings.FieldsSeq(threeHosts) {
				r.run(name, recordRestarts)
			}
			edit("sed -i /--no-block/d $1; cat >>$1 <<'END'\n" + lines + "END")
			wantRestarts(r, "the new command", 3)
			return lines
		}},
		example{begins: "sh issue.sh", on: "admin"},
	)
	wantRestarts(r, "a renewal", 3)

	renew := typedAgain(t, lockPage, "sh issue.sh")
	r.run("admin", "sh issue.sh; syncagent import etcd /etcd")
	r.host("web2").soon("grep down /run/restarts || ! curl -fs http://web1:2381/health || ! curl -fs http://web3:2381/health")
	r.run("admin", renew)
	wantRestarts(r, "a second change", 4)

	edit("sed -i 's/systemctl restart etcd/&.service/' $1")
	wantRestarts(r, "an edit of the services file", 3)

	r.each(onEach(threeHosts, "cp /etc/etcd/tls/tls.crt before.crt"), r.run)
	r.run("admin", "{ syncagent acl show; echo @etcd /etcd read; } >policy.txt; syncagent acl apply policy.txt")
	r.host("web3").soon("syncagent ls /etcd | grep web1")
	t.Log(r.run("admin", `sh issue.sh 2>/dev/null; truncate -s 300 etcd/web3-*/tls.crt
		syncagent rollout start /etcd --from etcd --steps web1,web2,web3 --hold 1s && exit 1 || test $? = 6`))
	r.each(onEach(threeHosts, "cmp before.crt /etc/etcd/tls/tls.crt"), func(name, script string) string { return r.host(name).soon(script) })
	wantRestarts(r, "a failed rollout", 4)

	loseAMember(r)

	r.run("web1", "touch /run/enough")
	r.host("web1").soon("! systemctl is-active client")
	r.run("web1", "if [ -e /run/lost ]; then cat /run/lost; exit 1; fi")
	r.run("web1", etcdctl+" get --prefix --keys-only key >stored; test -s /run/written; ! grep -vxFf stored /run/written")
}

// loseAMember stops etcd on web3 after the first step of a rollout, which therefore goes back on web1. It also changes the mode of
// web2's key. Both must keep running until web3 is back.
func loseAMember(r *reader) {
	r.t.Helper()
	const (
		invocation = "systemctl show -P InvocationID etcd"
		keyMode    = "stat -c %a /etc/etcd/tls/tls.key"
	)
	var said string
	var failed error
	var rollout sync.WaitGroup
	defer rollout.Wait()
	admin := r.host("admin")
	r.run("admin", "sh issue.sh")
	rollout.Go(func() {
		said, failed = admin.run("syncagent rollout start /etcd --from etcd --steps web1,web2,web3 --hold 20s 2>&1 && exit 1 || test $? = 6")
	})
	r.host("web1").soon("grep up /run/restarts && syncagent ls /locks/etcd --values | grep 'web1.*idle$'")
	r.run("web3", "systemctl stop etcd")
	running := map[string]string{"web1": r.run("web1", invocation), "web2": r.run("web2", invocation)}
	r.run("web2", keyMode+" >mode; chmod 666 /etc/etcd/tls/tls.key")
	rollout.Wait()
	if failed != nil || !strings.Contains(said, "has not loaded its files yet") {
		r.t.Fatalf("want exit code 6, and a warning about web1: %v\n%s", failed, said)
	}
	r.host("web1").soon("cmp before.crt /etc/etcd/tls/tls.crt")
	r.host("web2").soon(keyMode + " | cmp - mode")
	for name := range running {
		r.host(name).soon(statusSays + " 'its check fails'")
	}
	for name, before := range running {
		if r.run(name, healthy+" >/dev/null; "+invocation) != before {
			r.t.Fatalf("%s has restarted while web3 was down", name)
		}
	}

	r.run("web3", "systemctl start etcd")
	for name, before := range running {
		r.host(name).soon(invocation + " | grep -vxF " + strings.TrimSpace(before))
	}
	wantRestarts(r, "the return of a member", 4)
}

// wantRestarts waits until no command is left. It fails if two members were down together since the last call, or too few have restarted.
func wantRestarts(r *reader, cause string, atLeast int) {
	r.t.Helper()
	for name := range strings.FieldsSeq(threeHosts) { // the lock is also idle while a command waits for its check
		r.host(name).soon("! " + statusSays + " 'restart lock'")
	}
	r.host("admin").soon("syncagent ls /locks/etcd --values | grep -c 'idle$' | grep -x 3")
	type event struct {
		at   int64
		host string
		down bool
	}
	var events []event
	for name := range strings.FieldsSeq(threeHosts) {
		r.host(name).soon(healthy)
		for line := range strings.Lines(r.run(name, "touch /run/restarts; cat /run/restarts; rm /run/restarts")) {
			stamp, what, _ := strings.Cut(strings.TrimSpace(line), " ")
			at, err := strconv.ParseInt(stamp, 10, 64)
			if err != nil {
				r.t.Fatal(err)
			}
			events = append(events, event{at, name, what == "down"})
		}
	}
	slices.SortFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	down, restarts := "", 0
	for _, e := range events {
		switch {
		case down != "" && down != e.host:
			r.t.Fatalf("after %s, %s and %s were down together: %v", cause, down, e.host, events)
		case e.down:
			down = e.host
			restarts++
		default:
			down = ""
		}
	}
	if restarts < atLeast {
		r.t.Errorf("%s has caused %d restarts, want at least %d", cause, restarts, atLeast)
	}
}
