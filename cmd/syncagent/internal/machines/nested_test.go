package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

func TestSingleFilesOfAGroupLieInAMirroredDirectory(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	file := filepath.Join(f.top, "services.yaml")
	define := func(name, prefix, below, more string) string {
		return fmt.Sprintf("{name: %s, prefix: %s, dir: '%s/{self}/srv/0%s'%s},", name, prefix, f.top, below, more)
	}
	write := func(last string) {
		mirrors := define("first", "/one/a", "/a", "") + define("all", "/p0", "", "") + last
		must(t, os.WriteFile(file, []byte(`"@blue": {mirrors: [`+mirrors+`]}`), 0o600))
	}
	for _, path := range []string{"/one/a", "/one/b", "/two/b"} {
		f.do("put", path, path, "--wait", "all")
	}
	for _, step := range []struct{ value, more string }{{"/one/b", ", check: 'true'"}, {"/two/b", ""}} {
		write(define("second", step.value, "/b", step.more))
		f.do("services", "apply", file, "--wait", "all")
		for _, m := range f.hosts {
			a, _ := os.ReadFile(m.dir + "/srv/0/a")
			b, _ := os.ReadFile(m.dir + "/srv/0/b")
			markers, _ := filepath.Glob(m.dir + "/srv/0/.syncagent*-mirror")
			if string(a) != "/one/a" || string(b) != step.value || len(markers) != 3 {
				t.Errorf("%s has %q, %q and %s", m.name, a, b, markers)
			}
		}
	}
	write("")
	f.do("services", "apply", file, "--wait", "all")
	if dir := f.hosts[0].dir + "/srv/0"; mirror.ClaimAt(dir+"/b") != mirror.Unclaimed || mirror.ClaimAt(dir) != mirror.ClaimsDirectory {
		t.Error("a removed definition must give up its file, and nothing else")
	}
	write(define("second", "/two", "/two", ""))
	if code, says := f.hosts[0].run("", "services", "apply", file, "--dry-run"); code != 2 || !strings.Contains(says, "/two is not one value") {
		t.Errorf("a directory in a directory: exit code %d: %s", code, says)
	}
}
