package hosts

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"
)

// An app is an application with a service in docs/etc.md. Each version of its file contains another address, $MARK, and the running application is
// asked which one it has. Prepare, good, bad, load and ask are scripts.
type app struct {
	name      string // of its service, and a word of the line that imports its files
	file      string // on the hosts, and in the store
	prepare   string // what an administrator has done before
	good, bad string // print the file
	load      string // makes the application read a file that was written by hand
	ask       string
	without   string // a part of its answer when the file is gone; empty: it needs the file, so the delete must not reach it
	quick     bool   // it needs none of applicationPackages and answers at once, so -short runs it
}

const zoneHead = `printf '$TTL 60\n@ SOA ns root %s 60 60 600 60\n@ NS ns\nns A 10.77.0.1\nmark A %s\n' "${MARK##*.}" "$MARK"; `

var applications = []app{
	{
		// The second job reports what the first one did in this minute.
		name: "cron", file: "/etc/cron.d/shop-job",
		prepare: `echo '* * * * * root sleep 5; cat /run/job >/run/report 2>&1; rm -f /run/job' >/etc/cron.d/shop-report`,
		good:    `echo "* * * * * root echo $MARK >/run/job"`,
		bad:     `echo "61 * * * * root echo $MARK >/run/job"`,
		ask:     `test /run/report -nt /run/changed && cat /run/report`,
		without: "No such file",
	},
	{
		name: "ssh", file: "/etc/ssh/keys/ann",
		prepare: `useradd -m ann
			syncagent get /key >key || { rm key; ssh-keygen -t ed25519 -N '' -f key; syncagent put /key @key --wait all; }
			chmod 600 key
			echo 'AuthorizedKeysFile /etc/ssh/keys/%u' >/etc/ssh/sshd_config.d/keys.conf`,
		good:    `echo "command=\"echo $MARK\" $(ssh-keygen -yf key)"`,
		bad:     `echo "command=\"echo $MARK\" $(ssh-keygen -yf key | cut -c -40)"`,
		load:    "systemctl restart ssh",
		ask:     "ssh -i key -o BatchMode=yes -o StrictHostKeyChecking=accept-new ann@localhost true",
		without: "Permission denied",
	},
	{
		name: "sudoers", file: "/etc/sudoers.d/bob",
		prepare: "useradd bob; install -m 440 /dev/null /etc/sudoers.d/bob",
		good:    `echo "bob ALL = NOPASSWD: /usr/bin/echo $MARK"`,
		bad:     `echo "bob ALL NOPASSWD: /usr/bin/echo $MARK"`,
		ask:     "runuser -u bob -- sudo -n -l",
		without: "a password is required",
	},
	{
		name: "hosts", file: "/etc/hosts", quick: true,
		good: `printf '127.0.0.1 localhost\n10.77.0.1 web1\n10.77.0.2 web2\n%s mark\n' "$MARK"`,
		bad:  `echo "$MARK mark"`,
		ask:  "getent ahostsv4 mark",
	},
	{
		name: "postgresql", file: "/etc/postgresql/15/main/conf.d/shop.conf",
		prepare: "install -m 644 -o postgres -g postgres /dev/null /etc/postgresql/15/main/conf.d/shop.conf",
		good:    `echo "search_path = '$MARK'"`,
		bad:     `echo "search_path = '$MARK'"; echo 'work_mem = much'`,
		load:    "systemctl reload postgresql@15-main",
		ask:     "runuser -u postgres -- psql -Atc 'show search_path'",
		without: "public",
	},
	mariaDB,
	{
		name: "postfix", file: "/etc/postfix/virtual",
		prepare: "postconf virtual_alias_domains=shop.test virtual_alias_maps=hash:/etc/postfix/virtual",
		good:    `echo "$MARK@shop.test root"`,
		bad:     `echo "$MARK@shop.test root"; echo nowhere@shop.test`,
		load:    "postmap /etc/postfix/virtual; systemctl reload-or-restart postfix@-",
		ask:     `for n in 1 2 3 4 5; do curl -sS smtp://127.0.0.1 --mail-rcpt "10.77.1.$n@shop.test" || true; done`,
	},
	{
		// The bad zone is valid, so it is loaded and then rolled back.
		name: "bind", file: "/etc/bind/zones/shop.test",
		prepare: `echo 'zone "shop.test" { type primary; file "/etc/bind/zones/shop.test"; };' >>/etc/bind/named.conf.local`,
		good:    zoneHead + "echo www A 10.77.0.1",
		bad:     zoneHead + "echo ww A 10.77.0.1",
		load:    "systemctl reload named",
		ask:     "dig +short @127.0.0.1 mark.shop.test",
	},
	{
		// This pattern is wider than that of the page: it also matches the mirror's own files.
		name: "prometheus", file: "/etc/prometheus/rules/shop.yml",
		prepare: `echo 'rule_files: [/etc/prometheus/rules/*]' >/etc/prometheus/prometheus.yml`,
		good:    `echo "groups: [{name: $MARK, rules: [{alert: Down, expr: up == 0}]}]"`,
		bad:     `echo "groups: [{name: $MARK, rules: [{alert: Down, expr: up ==}]}]"`,
		load:    "systemctl restart prometheus",
		ask:     "curl -sS localhost:9090/api/v1/rules",
		without: `"groups":[]`,
	},
}

// The marks of the versions of each file.
const (
	markImported = "10.77.1.1"
	markStray    = "10.77.1.2" // of the file that web2 has before the takeover
	markGood     = "10.77.1.3"
	markBad      = "10.77.1.4"
	markLast     = "10.77.1.5"
)

// TestApplications takes each application through a takeover, a good change, a bad one, a delete and a reboot. Cron needs a minute for each
// answer, so all of them take a step together.
func TestApplications(t *testing.T) {
	apps, hosts := applications, 2
	if testing.Short() {
		apps = quickApplications()
		hosts = 1
	} else if !isDebian12() {
		others := []string{"postgresql", mariaDB.name, "postfix", "cron"} // see debian12Packages, and the head of the page
		apps = slices.DeleteFunc(slices.Clone(apps), func(a app) bool { return slices.Contains(others, a.name) })
	}
	s := servers{network(t, hosts, hosts), apps}
	s.takeOver()
	s.expect("the takeover", always(markImported))

	for _, a := range apps {
		s.write(a.put(a.good, markGood), 0)
	}
	s.expect("a good change", always(markGood))

	for _, a := range apps {
		s.write(a.put(a.bad, markBad), 7)
	}
	s.expect("a bad change", always(markGood))

	for _, a := range apps {
		s.write(a.put(a.good, markGood), 0)
		if a.without == "" {
			s.write("syncagent rm "+a.file, 7)
		} else {
			s.write("syncagent rm "+a.file, 0)
		}
	}
	deleted := func(a app) string { return cmp.Or(a.without, markGood) }
	s.expect("a delete", deleted)

	s.reboot()
	s.expect("a reboot", deleted)

	for _, a := range apps {
		s.write(a.put(a.good, markLast), 0)
	}
	s.expect("a change after the reboot", always(markLast))
	for _, h := range s.hosts {
		h.soon("syncagent status >status; ! grep ALARM status")
	}
}

func always(answer string) func(app) string {
	return func(app) string { return answer }
}

// put returns the command that stores what a script prints.
func (a app) put(script, mark string) string {
	return fmt.Sprintf("MARK=%s; { %s; } | syncagent put %s -", mark, script, a.file)
}

// servers are hosts that run the same applications.
type servers struct {
	*reader
	apps []app
}

// takeOver types the page. The files of web1 are imported. Those of web2 differ, and are newer than the values.
func (s servers) takeOver() {
	s.setUp(s.host("web1"), markImported)
	s.run("web1", "syncagent put /config/motd hello\n"+ // the page adds to a services file
		`printf '"@hosts":\n  mirrors:\n    - {name: motd, prefix: /config/motd, dir: /etc/motd}\n' | syncagent services apply -`)
	s.readEtc(func() {
		if other := s.hosts["web2"]; other != nil {
			s.setUp(other, markStray)
		}
	})
}

// readEtc types the lines and entries of the applications. It calls imported when their files are in the store.
func (s servers) readEtc(imported func()) {
	apply := s.addEntries("")
	apply.with = map[string]string{"--wait all": "--wait all --timeout 10m"}
	s.read("docs/etc.md",
		addRules("@hosts /etc"),
		example{begins: "syncagent import", on: "web1", adapt: func(lines string) string { return s.selected(lines, "\n", " /etc/") }},
		example{begins: "  mirrors:", adapt: func(block string) string {
			imported()
			s.entries = append(s.entries, "  mirrors:\n"+s.selected(strings.TrimPrefix(block, "  mirrors:\n"), "\n\n", "name: "))
			return block
		}},
		apply,
		example{
			begins: "syncagent edit /etc/hosts", on: "admin", then: "web1: runuser -u nobody getent ahostsv4 db",
			with: map[string]string{"syncagent": `umask 027; EDITOR="sed -i '1a 10.77.0.20 db'" syncagent`},
		},
	)
}

// quickApplications returns those that need none of applicationPackages.
func quickApplications() []app {
	return slices.DeleteFunc(slices.Clone(applications), func(a app) bool { return !a.quick })
}

func readQuickEtc(r *reader) {
	servers{r, quickApplications()}.readEtc(func() {})
}

func etcDelivers(r *reader, hosts string) {
	r.run("admin", `EDITOR="sed -i '1a 10.77.0.21 cache'" `+typedAgain(r.t, "docs/etc.md", "syncagent edit"))
	r.each(onEach(hosts, "getent ahostsv4 db; getent ahostsv4 cache"), r.run)
}

// selected returns the parts of a text that name one of the applications after lead.
func (s servers) selected(text, separator, lead string) string {
	parts := slices.DeleteFunc(strings.SplitAfter(text, separator), func(part string) bool {
		return !slices.ContainsFunc(s.apps, func(a app) bool { return strings.Contains(part, lead+a.name) })
	})
	return strings.Join(parts, "")
}

// setUp configures the applications of a host by hand.
func (s servers) setUp(h *host, mark string) {
	for _, a := range s.apps {
		h.must(fmt.Sprintf("%s\nmkdir -p %s\nMARK=%s; { %s; } >%s\n%s", a.prepare, path.Dir(a.file), mark, a.good, a.file, a.load))
	}
	h.must("syncagent services enable")
	h.soon("syncagent status | grep /syncagent/services")
}

// write runs a command that changes a value, and waits for the verdict of the hosts. A timeout has the exit code of a refusal, but is none.
func (s servers) write(command string, exit int) {
	s.t.Helper()
	out := s.run("web1", command+" --wait all --for triggered && echo exit 0 || echo exit $?")
	refused := strings.Contains(out, "failed on")
	if !strings.HasSuffix(out, fmt.Sprintln("exit", exit)) || refused != (exit != 0) {
		s.t.Errorf("%s\nwant the exit code %d, got\n%s", command, exit, out)
	}
}

// expect waits until each application gives its answer on every host. It names all that do not, and then ends the test.
func (s servers) expect(after string, answer func(app) string) {
	s.t.Helper()
	for _, h := range s.hosts {
		h.must("touch /run/changed")
	}
	for _, h := range s.hosts {
		for _, a := range s.apps {
			got, _ := h.run(a.ask) // a failure is an answer, too
			for end := time.Now().Add(patience); !strings.Contains(got, answer(a)) && time.Now().Before(end); {
				time.Sleep(betweenLooks)
				got, _ = h.run(a.ask)
			}
			if !strings.Contains(got, answer(a)) {
				s.t.Errorf("after %s, %s on %s does not answer with %s, but\n%s", after, a.name, h.name, answer(a), got)
			}
		}
	}
	if s.t.Failed() {
		for _, h := range s.hosts {
			status, _ := h.run("syncagent status")
			s.t.Logf("%s:\n%s", h.name, status)
		}
		s.t.FailNow()
	}
}

// reboot cuts the power of each host, and returns when they have met again.
func (s servers) reboot() {
	for _, h := range s.hosts {
		h.stop()
		if err := h.boot(); err != nil {
			s.t.Fatal(err)
		}
	}
	s.host("web1").soon("syncagent put /ready again --wait all")
}
