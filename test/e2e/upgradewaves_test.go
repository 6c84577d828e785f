package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"syncagent/test/process"
)

// inWaves is a mirror whose command notes each text that it sees, and fails for a refused one.
const inWaves = `mirrors:
  - prefix: /conf
    dir: files
    waves: [1, all]
    hold: 1s
    rollback: true
    on_change: 'cd "$SYNCAGENT_DIR"; cat a >>../tried; ! grep -q refused a'
`

// TestUpgradeDuringWaves upgrades one host after the other while a change is stopped, and sends a good and a refused change through
// each mixture of releases. The order of the waves is fixed, so the first host is upgraded second: then each release has to follow the
// verdicts of the other one.
func TestUpgradeDuringWaves(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	for _, h := range f.Hosts {
		h.Configure(inWaves)
	}
	f.StartWith(process.Everything)
	good := goodChange(t, f, f.Hosts[0], "at first")
	refused := "refused at first\n"
	f.Hosts[0].MustPut("/conf/a", refused)
	first := awaitStopped(t, f, good, refused)
	others := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *process.Host) bool { return h == first })
	for _, h := range []*process.Host{others[0], first, others[1]} {
		upgrade(h)
		f.Connect()
		awaitStopped(t, f, good, refused)
		good = goodChange(t, f, h, "after the upgrade of "+h.Name)
		onlyTrier(t, f, refused) // nor has the repair let it through
		refused = "refused after the upgrade of " + h.Name + "\n"
		h.MustPut("/conf/a", refused)
		if tried := awaitStopped(t, f, good, refused); tried != first {
			t.Fatalf("%q began on %s, and earlier changes on %s", refused, tried.Name, first.Name)
		}
	}
}

// TestUpgradeLeavesServicesRunning upgrades the agents below services of the earlier release, and runs a service of this release beside
// an earlier agent. In each mixture a good change reaches all of them, and a refused one only the first.
func TestUpgradeLeavesServicesRunning(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	f.StartWith(process.Everything)
	older := f.Hosts[0].Program
	for i, program := range []string{older, older, process.Program} {
		h := f.Hosts[i]
		withProgram(h, program).Background("mirror", "/conf", filepath.Join(h.Dir, "files"), "--state-dir", filepath.Join(h.Dir, "state"),
			"--waves", "1,all", "--hold", "1s", "--rollback", "--on-change", `cd "$SYNCAGENT_DIR"; cat a >>../tried; ! grep -q refused a`)
	}
	for _, h := range f.Hosts {
		upgrade(h)
		f.Connect()
		for _, each := range f.Hosts {
			process.Eventually(t, func() error {
				if out, _, _ := each.Run("status"); !strings.Contains(out, "/conf") {
					return fmt.Errorf("%s does not know its service:\n%s", each.Name, out)
				}
				return nil
			})
		}
		good := goodChange(t, f, h, "after the upgrade of "+h.Name)
		refused := "refused after the upgrade of " + h.Name + "\n"
		h.MustPut("/conf/a", refused)
		awaitStopped(t, f, good, refused)
	}
}

// goodChange puts a text that all hosts must have loaded when the command ends, and returns it.
func goodChange(t *testing.T, f *process.Fleet, writer *process.Host, when string) string {
	t.Helper()
	text := "good " + when + "\n"
	writer.Must("put", "/conf/a", text, "--wait", "all", "--for", "triggered", "--timeout", process.Patience.String())
	if loaded := slices.Compact(triedBy(f, text)); len(loaded) != len(f.Hosts) {
		t.Fatalf("only %d hosts have loaded %q", len(loaded), text)
	}
	return text
}

// awaitStopped waits until all hosts have the good text and report the refused one. It returns the host that has tried that.
func awaitStopped(t *testing.T, f *process.Fleet, good, refused string) *process.Host {
	t.Helper()
	for _, h := range f.Hosts {
		process.Eventually(t, func() error {
			want := "held back: "
			if slices.Contains(triedBy(f, refused), h) {
				want = "rolled back"
			}
			if out, _, _ := h.Run("status"); !strings.Contains(out, want) {
				return fmt.Errorf("%s does not say %q of %q:\n%s", h.Name, want, refused, out)
			}
			return process.FileIs(filepath.Join(h.Dir, "files/a"), good)
		})
	}
	return onlyTrier(t, f, refused)
}

// onlyTrier requires that a text was loaded just once, and returns the host.
func onlyTrier(t *testing.T, f *process.Fleet, text string) *process.Host {
	t.Helper()
	hosts := triedBy(f, text)
	if len(hosts) != 1 {
		t.Fatalf("%q was loaded %d times, want once", text, len(hosts))
	}
	return hosts[0]
}

// triedBy returns a host for each time that its command has seen a text.
func triedBy(f *process.Fleet, text string) (hosts []*process.Host) {
	for _, h := range f.Hosts {
		seen, _ := os.ReadFile(filepath.Join(h.Dir, "tried")) // the first run makes it
		for range strings.Count(string(seen), text) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}
