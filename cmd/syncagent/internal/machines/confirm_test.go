package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

func TestConfirmedServicesFileIsForced(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	file := filepath.Join(f.top, "services.yaml")
	apply := func(probe string, want int) {
		t.Helper()
		text := fmt.Sprintf(`"@blue": {mirrors: [{name: a, prefix: /p0, dir: '%s/{self}/srv/a', on_change: 'true', rollback: true, probe: '%s', hold: 100ms, timeout: 1s}]}`, f.top, probe)
		must(t, os.WriteFile(file, []byte(text), 0o600))
		if code, says := f.hosts[0].run("", "services", "apply", file, "--wait", "all"); code != want {
			t.Fatalf("exit code %d: %s", code, says)
		}
	}
	confirm := func(on *machine, flags ...string) {
		f.eventually(func() string {
			if code, says := on.run("", slices.Concat([]string{"mirror", "confirm", "services"}, flags)...); code != 0 || !strings.Contains(says, "force a change") {
				return says
			}
			return ""
		})
	}
	await := func(m *machine, probe string) {
		f.eventually(func() string {
			if settings, _ := os.ReadFile(m.dir + "/units/services/mirror-a.yaml"); isOnTrial(m) || !strings.Contains(string(settings), probe) || isOnTrial(m) {
				return fmt.Sprintf("%s does not run the probe %q:\n%s", m.name, probe, settings)
			}
			return ""
		})
	}
	apply("true", 0)

	apply("exit 11", 7)
	confirm(f.hosts[0], "--all-hosts")
	for _, m := range f.hosts {
		await(m, "exit 11")
	}

	apply("exit 12", 7) // the confirmation does not cover the next file
	confirm(f.hosts[1])
	await(f.hosts[1], "exit 12")
	await(f.hosts[0], "exit 11")
	apply("true", 0)
}
