package machines

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"syncagent/internal/test/testkit"
)

// Only the group may read /p0. What has a TTL goes with the host's membership, and the rest with a confirmation.
func TestHostThatLeavesItsGroupGivesUpItsSecrets(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	b := f.hosts[1]
	editPolicy := func(from, to string) {
		text := regexp.MustCompile(from).ReplaceAllString(f.do("acl", "show", "--quiet"), to)
		must(t, os.WriteFile(f.top+"/policy", []byte(text), 0o600))
		f.do("acl", "apply", f.top+"/policy", "--yes", "--drop")
	}
	awaitFiles := func(want ...string) {
		t.Helper()
		f.eventually(func() string {
			files, _ := filepath.Glob(b.dir + "/out/[^.]*")
			below, _ := filepath.Glob(b.dir + "/out/*/[^.]*")
			got := strings.Fields(strings.ReplaceAll(strings.Join(append(files, below...), " "), b.dir+"/out/", ""))
			if slices.Equal(got, want) {
				return ""
			}
			return "the files are " + strings.Join(got, " ")
		})
	}
	awaitHeld := func(want int) {
		t.Helper()
		f.eventually(func() string {
			_, status := b.run("", "status")
			counted := regexp.MustCompile(`: held, [12] file`).FindAllString(status, -1)
			if len(counted) == want && strings.Count(status, "mirror confirm NAME") == want && !strings.Contains(status, ": gone") {
				return ""
			}
			return status
		})
	}
	confirm := func(want int, args ...string) {
		t.Helper()
		if code, out := b.run("", append([]string{"mirror", "confirm"}, args...)...); code != want {
			t.Fatalf("%s: exit code %d, want %d: %s", args, code, want, out)
		}
	}
	editPolicy(`(?m)^b +/ +rw$`, "b /syncagent rw\nb /p1 read\nb /t read\n@blue /p0 read")
	f.do("put", "/p0/ttl0", "token", "--mode", "0600", "--ttl", "24h", "--wait", "all")
	f.do("put", "/t/token", `{{ keyOrDefault "/p0/ttl0" "none" }}`, "--wait", "all")
	f.do("put", "/t/password", `{{ key "/p0/only0" }}`, "--wait", "all")
	must(t, os.WriteFile(f.top+"/services.yaml", []byte(strings.ReplaceAll(`"@blue":
  mirrors:
    - {name: secrets, prefix: /p0, dir: 'OUT/secrets'}
    - {name: open, prefix: /p1, dir: 'OUT/open', include: [common]}
  templates:
    - {name: token, source: /t/token, from_store: true, destination: 'OUT/token', strict_expiry: true}
    - {name: password, source: /t/password, from_store: true, destination: 'OUT/password', check_in_place: true,
       check: 'if grep -q refused $HOME/out/password; then if test -e $HOME/hang; then touch $HOME/hangs; sleep 25; fi; touch $HOME/refused; false; fi'}
`, "OUT", f.top+"/{self}/out")), 0o600))
	f.do("services", "apply", f.top+"/services.yaml", "--wait", "all")
	awaitFiles("open", "password", "secrets", "token", "open/common", "secrets/common", "secrets/only0", "secrets/ttl0")
	copies := func() []string { // of the values in a text
		files, _ := filepath.Glob(b.dir + "/state/destinations/*/*.used-text")
		return files
	}
	f.eventually(func() string {
		if len(copies()) == 0 {
			return "the template has not recorded its values"
		}
		return ""
	})
	// The file keeps a secret that the template no longer reads.
	f.do("put", "/t/password", "refused", "--wait", "all", "--for", "stored")
	f.eventually(func() string {
		_, unchecked := os.Stat(b.dir + "/refused")
		if text, _ := os.ReadFile(b.dir + "/out/password"); unchecked != nil || string(text) == "refused" {
			return "the edit has not been taken back"
		}
		return ""
	})
	// The service ends during a retry, when the refused text is in place again.
	must(t, os.WriteFile(b.dir+"/hang", nil, 0o600))
	f.eventually(func() string {
		if _, err := os.Stat(b.dir + "/hangs"); err != nil {
			return "the check has not run again"
		}
		return ""
	})

	editPolicy(`(?m)^group @blue b\n`, "")
	awaitFiles("open", "password", "secrets", "open/common", "secrets/common", "secrets/only0")
	awaitHeld(2)
	if left := copies(); len(left) > 0 {
		t.Errorf("the values of the template are still in %s", left)
	}
	b.powerOff()
	must(t, os.WriteFile(b.dir+"/out/secrets/common", []byte("the operator's"), 0o600))
	b.boot()
	awaitHeld(2)
	f.do("put", "/p1/common", "new", "--wait", "all", "--for", "mirrored")

	erase := func(path string, want int, part string) {
		t.Helper()
		f.eventually(func() string {
			code, out := f.hosts[0].run("", "erase", path, "-y", "--timeout", "5s")
			if code == want && strings.Contains(out, part) {
				return ""
			}
			return out
		})
	}
	erase("/p1/common", 0, "")
	erase("/p0/only0", 7, "run there: syncagent mirror confirm password")
	b.mu.Lock()
	b.stop("follower", syscall.SIGTERM)
	b.mu.Unlock()
	erase("/p0/only0", 7, "start syncagent-services")
	erase("/p0/common", 0, "") // that file is the operator's
	b.boot()
	awaitHeld(2)

	confirm(2, "password")
	confirm(3, "open")
	confirm(0, "secrets")
	confirm(0, b.dir+"/out/password", "-y")
	awaitFiles("open", "secrets", "open/common", "secrets/common")
	awaitHeld(0)
	erase("/p0/only0", 0, "")
}
