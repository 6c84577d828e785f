package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// cluster is a fleet whose hosts restart an application under a lock. The command of each edit notes when it takes that down and up.
type cluster struct{ *fleet }

func (c cluster) file(edit, fails string) string {
	command := fmt.Sprintf("echo down $HOST %s >>%s/restarts; sleep 1; %s echo up $HOST %[1]s >>%[2]s/restarts", edit, c.top, fails)
	name := filepath.Join(c.top, "services.yaml")
	text := fmt.Sprintf(`"@blue": {mirrors: [{name: db, prefix: /p0, dir: '%s/{self}/srv/db', restart_lock: /locks/db, rollback: true, on_change: '%s'}]}`, c.top, command)
	must(c.t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

// restarts returns the record, and fails if both hosts were down together.
func (c cluster) restarts() string {
	c.t.Helper()
	text, _ := os.ReadFile(c.top + "/restarts")
	down := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		down[words[1]] = words[0] == "down"
		if down["a"] && down["b"] {
			c.t.Fatalf("both hosts were down:\n%s", text)
		}
	}
	return string(text)
}

// await waits until a command on the first host prints a text.
func (c cluster) await(want string, args ...string) {
	c.t.Helper()
	c.eventually(func() string {
		if _, out := c.hosts[0].run("", args...); !strings.Contains(out, want) {
			return fmt.Sprintf("%s lacks %q:\n%s", args, want, out)
		}
		return ""
	})
}

func (c cluster) awaitRestart(line string) {
	c.t.Helper()
	c.eventually(func() string {
		if all := c.restarts(); !strings.Contains(all, line) {
			return fmt.Sprintf("no %q in:\n%s", line, all)
		}
		return ""
	})
}

// change puts a value, and waits until both hosts have loaded it. --wait would fail while a trial has stopped the service.
func (c cluster) change(text string) {
	c.t.Helper()
	c.do("put", "/p0/common", text)
	c.eventually(func() string {
		if code, out := c.hosts[0].run("", "hosts", "/p0/common"); code != 0 {
			return out
		}
		return ""
	})
	c.restarts()
}

func TestG17_ServicesFileTakesTheLock(t *testing.T) {
	testkit.Slow(t)
	c := cluster{newFleet(t)}
	c.do("services", "apply", c.file("first", ""), "--wait", "all")

	// A file waits for a host in maintenance, and a newer one replaces it.
	c.do("put", "/locks/db/a/maintenance", "yes", "--wait", "all")
	c.do("put", "/locks/db/b/maintenance", "yes", "--wait", "all")
	c.do("services", "apply", c.file("replaced", ""))
	c.await("restart lock /locks/db", "hosts")
	for timeout := 10 * time.Second; ; timeout *= 2 { // on a busy machine, the file may not have reached the lock in time
		code, out := c.hosts[0].run("", "services", "apply", c.file("second", ""), "--wait", "all", "--timeout", timeout.String())
		if code == 7 && strings.Contains(out, "restart lock /locks/db") {
			break
		}
		if code == 0 || timeout > time.Minute {
			t.Fatalf("exit code %d: %s", code, out)
		}
	}
	c.do("rm", "/locks/db/a/maintenance")
	c.do("rm", "/locks/db/b/maintenance")
	c.awaitRestart("up a second")
	c.awaitRestart("up b second")
	if all := c.restarts(); strings.Contains(all, "replaced") {
		t.Errorf("the file that was replaced has run:\n%s", all)
	}

	// A change of the values waits until a refused file is undone.
	c.do("services", "apply", c.file("refused", "exit 1;"))
	c.awaitRestart("refused")
	c.change("changed")

	// Whichever host keeps the lock because its command fails gets the repair first.
	for _, m := range c.hosts {
		broken := m.dir + "/broken-" + m.name
		c.do("services", "apply", c.file("breaks", "test -e $HOME/broken-$HOST && exit 1;"), "--wait", "all")
		must(t, os.WriteFile(broken, nil, 0o600))
		c.do("put", "/p0/common", "breaks "+m.name)
		c.await("the command failed too", "hosts", "-o", "json")
		c.do("services", "apply", c.file("repaired", ""), "--wait", "all")
		must(t, os.Remove(broken))
		c.change("repaired " + m.name)
	}

	// Without the entry, no host is registered.
	must(t, os.WriteFile(c.top+"/none.yaml", []byte("{}"), 0o600))
	c.do("services", "apply", c.top+"/none.yaml", "--wait", "all")
	c.eventually(func() string {
		if _, out := c.hosts[0].run("", "ls", "/locks"); strings.Contains(out, "/locks/db") {
			return out
		}
		return ""
	})
}

// The check of a member fails while the other one is down, which only a new file repairs.
func TestG17_FailedCheckOfATrialKeepsNoMemberFromItsRepair(t *testing.T) {
	testkit.Slow(t)
	c := cluster{newFleet(t)}
	file := func(edit string) string {
		name := c.file(edit, "")
		text, err := os.ReadFile(name)
		must(t, err)
		checked := strings.Replace(string(text), "rollback:", fmt.Sprintf("check: 'test ! -e %s/lacks-peer-$HOST', rollback:", c.top), 1)
		must(t, os.WriteFile(name, []byte(checked), 0o600))
		return name
	}
	c.do("services", "apply", file("first"), "--wait", "all")
	c.do("services", "apply", file("second"), "--wait", "all")
	canary, down := "a", "b"
	if all := c.restarts(); strings.Index(all, "down b second") < strings.Index(all, "down a second") {
		canary, down = down, canary
	}
	must(t, os.WriteFile(c.top+"/lacks-peer-"+canary, nil, 0o600))
	c.do("services", "apply", file("repair"))
	c.awaitRestart("up " + down + " repair")
	if all := c.restarts(); strings.Contains(all, canary+" repair") {
		t.Errorf("%s has restarted although its check fails:\n%s", canary, all)
	}
	must(t, os.Remove(c.top+"/lacks-peer-"+canary))
	c.do("services", "apply", file("repair"), "--wait", "all")
	c.awaitRestart("up " + canary + " repair")
}
