package lives

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// Mirrors and templates must treat a secret alike, wherever they run. So one host has a reader of every kind, all of the values below
// /vault, and each event in the life of a secret must have the same outcome for all of them.

// secretEvents run with and without a restart of all readers, at the point where they call restart.
var secretEvents = []struct {
	name   string
	happen func(*vault)
}{
	{"values expire without the source", expireWithoutSource},
	{"a directory in memory is emptied", emptyMemory},
	{"a value becomes private", becomePrivate},
	{"the host loses its right", loseRight},
	{"the host leaves its group", leaveGroup},
}

// reader is one kind. In its paths, $OUT is a directory of its own, and $TEMPLATE is the file with vaultTemplate.
type reader struct {
	name     string
	config   string // its entry in the agent's configuration; empty: it is a process of its own
	line     string // of that process
	template bool   // it renders $OUT/text; other readers have a file for each value
	only     string // the name of its one value; empty: it has all
	keeps    bool   // renewed public values outlast their expiry while it lacks its source
}

// The units of a group run the same commands as others, with {self} and a template from the store.
var readers = []reader{
	{name: "agent-mirror", config: "{name: agent-mirror, prefix: /vault, dir: $OUT}"},
	{name: "agent-template", config: "{name: agent-template, source: $TEMPLATE, destination: $OUT/text}", template: true},
	{name: "mirror-service", line: "mirror /vault $OUT"},
	{name: "single-file", line: "mirror /vault/token $OUT/token", only: "token"},
	{name: "swap", line: "mirror /vault $OUT --swap directory"},
	{name: "template-service", line: "render $TEMPLATE $OUT/text --follow", template: true},
	{name: "strict-template", line: "render $TEMPLATE $OUT/text --follow --strict-expiry", template: true},
	{name: "lenient-template", line: "render $TEMPLATE $OUT/text --follow --strict-expiry=false", template: true, keeps: true},
	{name: "lenient-mirror", line: "mirror /vault $OUT --strict-expiry=false", keeps: true},
	{name: "group-mirror-{self}", line: "mirror /vault $OUT"},
	{name: "group-template-{self}", line: "render /app/template $OUT/text --follow --from-store", template: true},
	{name: "remote-mirror", line: "mirror /vault $OUT --server unix:/remote"},
	{name: "remote-template", line: "render $TEMPLATE $OUT/text --follow --server unix:/remote", template: true},
}

const vaultTemplate = `{{ range ls "vault" }}{{ .Key }}={{ .Value }}` + "\n{{ end }}"

func TestEveryReaderThroughTheLifeOfASecret(t *testing.T) {
	testkit.Slow(t)
	for _, e := range secretEvents {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(e.name, ", restart ", restarts), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { e.happen(newVault(t, restarts)) })
			})
		}
	}
}

// expireWithoutSource has three values with a TTL: the token is private and renewed, the backend is public and renewed, and the grant is
// never renewed.
func expireWithoutSource(v *vault) {
	v.put("token --mode 0600 --ttl 20s")
	v.put("grant --ttl 20s")
	v.put("backend --ttl 20s")
	v.expect(anyReader, "backend grant password token")
	v.put("token --mode 0600 --ttl 2m")
	v.put("backend --ttl 20s")
	time.Sleep(5 * time.Second)
	v.expectUnsetExpiry("agent-template", "group-mirror-", "group-template-", "mirror-service", "swap", "template-service")
	began := time.Now()
	v.stopAgent()
	if v.restarts {
		time.Sleep(20 * time.Second)
		began = time.Now()
		v.restart()
	}
	time.Sleep(29*time.Second - time.Since(began))
	v.expectNow(ownProcess, "backend grant password token") // the agent may only be restarting
	time.Sleep(10 * time.Second)
	keeps := func(r reader) bool { return r.keeps }
	drops := func(r reader) bool { return ownProcess(r) && !r.keeps }
	v.expectNow(keeps, "backend password token")
	v.expectNow(drops, "password token")
	v.expect(keeps, "backend password")
	v.expect(drops, "password")
	v.startAgent()
	v.expect(anyReader, "password")
	time.Sleep(5 * time.Second)
	v.expectUnsetExpiry()
}

// expectUnsetExpiry requires the alarm about the backend for the readers with these names, and no others.
func (v *vault) expectUnsetExpiry(names ...string) {
	v.t.Helper()
	status := v.subject.try("status").stdout
	alarms := strings.Join(regexp.MustCompile(`.*renewed values \(/vault/backend\).*strict_expiry.*`).FindAllString(status, -1), "\n")
	missing := slices.ContainsFunc(names, func(name string) bool { return !strings.Contains(alarms, name) })
	if missing || strings.Count(alarms, "renewed values") != len(names) {
		v.t.Errorf("want the alarm for %q:\n%s", names, status)
	}
}

func loseRight(v *vault) {
	v.sign(v.admin, "acl", "apply", v.edited(v.admin, "@vault /vault read\n", ""))
	v.restart()
	time.Sleep(5 * time.Minute)
	v.expectNow(anyReader, "password token")
	v.confirmAll()
	v.restart()
	time.Sleep(time.Minute)
	v.expectNow(reportsToAgent, "")
	v.expectNow(func(r reader) bool { return !reportsToAgent(r) }, "password token")
	v.sign(v.admin, "acl", "apply", v.edited(v.admin, "@web peer\n", "@web peer\n@vault /vault read\n"))
	v.expect(anyReader, "password token")
}

// leaveGroup takes the right, but not the readers. Package services tests the end of a group's own services.
func leaveGroup(v *vault) {
	v.put("token --mode 0600 --ttl 3m")
	time.Sleep(10 * time.Second)
	v.sign(v.admin, "acl", "apply", v.edited(v.admin, "group @vault "+v.subject.name, "group @vault "+v.admin.name))
	v.restart()
	time.Sleep(time.Minute)
	v.expectNow(anyReader, "password token")
	time.Sleep(2 * time.Minute)
	v.expectNow(anyReader, "password")
	v.confirmAll()
}

// confirmAll confirms each reader that has files, which the status must count and name.
func (v *vault) confirmAll() {
	v.t.Helper()
	for _, r := range readers {
		target, status := v.out(r), v.subject.run("status").stdout
		if r.template {
			target = filepath.Join(target, "text")
		} else if r.only != "" {
			target = filepath.Join(target, r.only)
		}
		if has, _ := v.has(r); len(has) == 0 || !reportsToAgent(r) {
			continue
		}
		counted := regexp.MustCompile(regexp.QuoteMeta(target) + `: (held|failing|incomplete), [12] file`)
		if !counted.MatchString(status) || !strings.Contains(status, "mirror confirm NAME") {
			v.t.Fatalf("the status does not offer the files of %s:\n%s", r.name, status)
		}
		v.subject.run("mirror", "confirm", target)
	}
	v.expect(reportsToAgent, "")
}

func reportsToAgent(r reader) bool { return !strings.Contains(r.line, "--server") }

// emptyMemory does to the files what a reboot does to /run. Other programs are faster there, except in the directory of a mirror.
func emptyMemory(v *vault) {
	empty := func() {
		for _, r := range readers {
			must(v.t, os.RemoveAll(v.out(r)))
			if r.template || r.only != "" {
				must(v.t, os.Mkdir(v.out(r), 0o755))
				must(v.t, os.WriteFile(filepath.Join(v.out(r), "foreign.pid"), nil, 0o644))
			}
		}
	}
	if v.restarts {
		v.reboot(empty)
	} else {
		empty()
	}
	v.expect(anyReader, "password token")
	v.put("grant")
	v.expect(anyReader, "grant password token")
}

// becomePrivate needs files that inherit an ACL, by which the group 12345 may read them. A template closes no public file: it fails.
func becomePrivate(v *vault) {
	const none = "\xff\xff\xff\xff"
	const teamReads = "\x02\x00\x00\x00" + "\x01\x00\x07\x00" + none + "\x04\x00\x05\x00" + none + "\x08\x00\x05\x00\x39\x30\x00\x00" +
		"\x10\x00\x05\x00" + none + "\x20\x00\x05\x00" + none
	v.put("password --mode 0644")
	v.put("token --mode 0644")
	time.Sleep(time.Second)
	v.reboot(func() { // the readers start anew, since a template keeps the mode that its file has had
		must(v.t, errors.Join(os.RemoveAll(filepath.Join(v.dir, "state")), os.RemoveAll(filepath.Join(v.subject.dir, "data", "mirrors"))))
		for _, r := range readers {
			must(v.t, errors.Join(os.RemoveAll(v.out(r)), os.Mkdir(v.out(r), 0o755)))
			if syscall.Setxattr(v.out(r), "system.posix_acl_default", []byte(teamReads), 0) != nil {
				v.t.Log("the file system has no access control lists")
			}
		}
	})
	expectShared := func(want bool) {
		v.t.Helper()
		time.Sleep(15 * time.Second)
		v.expectNow(anyReader, "password token")
		for _, r := range readers {
			info, err := os.Stat(filepath.Join(v.out(r), map[bool]string{false: "token", true: "text"}[r.template]))
			must(v.t, err)
			if shared := info.Mode()&0o044 != 0; shared != (want || r.template) { // with an ACL, the bits of the group are its mask
				v.t.Errorf("the file of %s has the mode %v", r.name, info.Mode())
			}
		}
	}
	expectShared(true)
	if v.restarts {
		v.reboot(func() { v.put("token --mode 0600") })
	} else {
		v.put("token --mode 0600")
	}
	expectShared(false)
}

// vault is a network of an admin's host and the subject, which has the readers. The subject may read /vault as a member of @vault.
type vault struct {
	*life
	admin, subject *host
	restarts       bool
	agent          atomic.Pointer[http.Transport] // of the subject; nil: it is down
	stopServices   func()
}

// newVault returns when all readers have the private values password and token.
func newVault(t *testing.T, restarts bool) *vault {
	v := &vault{life: newLife(t, 1, false), restarts: restarts}
	v.admin, v.subject = v.hosts[0], v.newHost(core)
	v.admit(v.subject)
	rules := fmt.Sprintf("group @vault %s\n@vault /vault read\n%s /vault rw\n@web peer\n", v.subject.name, v.admin.name)
	v.sign(v.admin, "acl", "apply", v.edited(v.admin, "@web peer\n", rules))
	v.admin.run("put", "/app/template", vaultTemplate)
	const arrived = " --for stored --wait " // an empty list would make public files, which no template closes
	v.put("password --mode 0600" + arrived + v.subject.name)
	v.put("token --mode 0600" + arrived + v.subject.name)
	must(t, os.WriteFile(filepath.Join(v.dir, "template"), []byte(vaultTemplate), 0o644))
	text, err := os.ReadFile(v.subject.config())
	must(t, err)
	settings := string(text)
	for _, r := range readers {
		must(t, os.MkdirAll(v.out(r), 0o755))
		if list := map[bool]string{false: "\nmirrors: [", true: "\ntemplates: ["}[r.template]; r.config != "" {
			if !strings.Contains(settings, list) {
				settings += list + "]\n"
			}
			settings = strings.Replace(settings, list, list+v.expand(r, r.config)+", ", 1)
		}
	}
	v.subject.stop()
	must(t, os.WriteFile(v.subject.config(), []byte(settings), 0o600))
	v.startAgent()
	v.startServices()
	t.Cleanup(func() { v.stopServices() })
	v.expect(anyReader, "password token")
	return v
}

func (v *vault) expand(r reader, text string) string {
	return strings.NewReplacer("$OUT", filepath.Join(v.dir, "out", r.name), "$TEMPLATE", filepath.Join(v.dir, "template")).Replace(text)
}

// out returns the directory of a reader's files.
func (v *vault) out(r reader) string {
	return strings.ReplaceAll(v.expand(r, "$OUT"), "{self}", v.subject.name)
}

// put writes a value below /vault. The first word is its name, and the others are flags.
func (v *vault) put(words string) {
	v.t.Helper()
	name, flags, _ := strings.Cut(words, " ")
	v.admin.run(append([]string{"put", "/vault/" + name, contentOf(name)}, strings.Fields(flags)...)...)
}

func contentOf(name string) string { return "the-" + name + "-4711" }

// RoundTrip takes the calls of the services to the subject's agent.
func (v *vault) RoundTrip(r *http.Request) (*http.Response, error) {
	agent := v.agent.Load()
	if agent == nil {
		return nil, &net.OpError{Op: "dial", Net: "unix", Err: net.ErrClosed}
	}
	return agent.RoundTrip(r)
}

func (v *vault) startAgent() {
	v.subject.start()
	v.agent.Store(v.subject.api)
}

func (v *vault) stopAgent() {
	v.agent.Store(nil)
	v.subject.stop()
}

// startServices starts the readers that are processes of their own.
func (v *vault) startServices() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, r := range readers {
		if !ownProcess(r) {
			continue
		}
		args := append(strings.Fields(v.expand(r, r.line)), "--state-dir", filepath.Join(v.dir, "state", r.name))
		running.Go(func() {
			result := v.subject.tryBy(ctx, v, args...)
			if ctx.Err() == nil {
				v.t.Errorf("%s has ended: %v", r.name, result)
			} else if *logs || v.t.Failed() {
				v.t.Log(result)
			}
		})
	}
	v.stopServices = func() {
		cancel()
		running.Wait()
	}
}

// restart restarts all readers in the runs that have restarts. An agent that is down stays down.
func (v *vault) restart() {
	if v.restarts {
		v.reboot(func() {})
	}
}

// reboot stops all readers, calls a function, and starts them again.
func (v *vault) reboot(meanwhile func()) {
	wasUp := v.subject.running()
	v.stopServices()
	v.stopAgent()
	meanwhile()
	if wasUp {
		v.startAgent()
	}
	v.startServices()
}

func anyReader(reader) bool    { return true }
func ownProcess(r reader) bool { return r.line != "" }

// has returns the names of the values in the files of a reader, in ascending order.
func (v *vault) has(r reader) (names []string, err error) {
	if r.template {
		text, err := os.ReadFile(filepath.Join(v.out(r), "text"))
		for line := range strings.Lines(string(text)) {
			name, _, _ := strings.Cut(line, "=")
			if line != name+"="+contentOf(name)+"\n" {
				return nil, fmt.Errorf("its text is %q", text)
			}
			names = append(names, name)
		}
		return names, err
	}
	entries, err := os.ReadDir(v.out(r))
	for _, e := range entries {
		if text, _ := os.ReadFile(filepath.Join(v.out(r), e.Name())); string(text) == contentOf(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// objections names the readers that do not have exactly these values. Without any, a reader need not have a file.
func (v *vault) objections(of func(reader) bool, names string) (all []string) {
	for _, r := range readers {
		want := names
		if r.only != "" && strings.Contains(names, r.only) {
			want = r.only
		} else if r.only != "" {
			want = ""
		}
		has, err := v.has(r)
		if want == "" && errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		if got := strings.Join(has, " "); of(r) && (got != want || err != nil) {
			all = append(all, fmt.Sprintf("%s has %q, want %q (error: %v)", r.name, got, want, err))
		}
	}
	return all
}

// expect waits until some readers have exactly these values. The names are in ascending order.
func (v *vault) expect(of func(reader) bool, names string) {
	v.t.Helper()
	for end := time.Now().Add(2 * time.Minute); len(v.objections(of, names)) > 0 && time.Now().Before(end); {
		time.Sleep(time.Second)
	}
	v.expectNow(of, names)
}

// expectNow is expect without the wait.
func (v *vault) expectNow(of func(reader) bool, names string) {
	v.t.Helper()
	if all := v.objections(of, names); len(all) > 0 {
		v.t.Fatal(strings.Join(all, "\n"))
	}
}
