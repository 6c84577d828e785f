package machines

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// withCommand writes a services file with one mirror, and returns its name. The command notes its host and its label in the file
// "runs", and does not end while the file "block-LABEL" exists.
func (f *fleet) withCommand(label, settings string) string {
	command := fmt.Sprintf("echo $HOST %s >>%s/runs; while test -e %[2]s/block-%[1]s; do sleep 0.1; done", label, f.top)
	text := fmt.Sprintf(`"@blue": {mirrors: [{name: app, dir: '%s/{self}/srv/app', on_change: '%s', %s}]}`, f.top, command, settings)
	must(f.t, os.WriteFile(f.top+"/services.yaml", []byte(text), 0o600))
	return f.top + "/services.yaml"
}

// runs returns the labels of the commands that have begun on any host.
func (f *fleet) runs() (labels []string) {
	text, _ := os.ReadFile(f.top + "/runs")
	for line := range strings.Lines(string(text)) {
		labels = append(labels, strings.Fields(line)[1])
	}
	return labels
}

const failingProbe = "probe: 'false', hold: 200ms, timeout: 5s"

func TestWaitOutlastsTheRollbackOfATrial(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	f.do("services", "apply", f.withCommand("old", "prefix: /p0"), "--wait", "all")
	must(t, os.Remove(f.top+"/runs"))
	must(t, os.WriteFile(f.top+"/block-old", nil, 0o600))
	f.do("services", "apply", f.withCommand("new", failingProbe+", prefix: /p0"))
	f.eventually(func() string {
		if !slices.Contains(f.runs(), "old") {
			return "no host rolls back"
		}
		return ""
	})
	release := time.AfterFunc(3*time.Second, func() { _ = os.Remove(f.top + "/block-old") })
	defer release.Stop()
	f.do("put", "/p0/common", "during the rollback", "--wait", "all")

	// The trial does not excuse an operator's stop that follows it.
	for _, m := range f.hosts {
		m.mu.Lock()
		m.stop("syncagent-mirror@app", syscall.SIGTERM)
		m.mu.Unlock()
	}
	code, out := f.hosts[0].run("", "put", "/p0/common", "after the stop", "--wait", "all", "--timeout", "25s")
	if code != 7 || !strings.Contains(out, "the files stay as they are") || strings.Contains(out, "trial") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestTrialWaitsForTheVerdictOnAValue(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	probe := fmt.Sprintf("prefix: /p0, hold: 500ms, timeout: 8s, rollback: true, probe: '! grep -q bad %s/$HOST/srv/app/common'", f.top)
	f.do("services", "apply", f.withCommand("old", probe), "--wait", "all")
	must(t, os.Remove(f.top+"/runs"))
	f.do("put", "/p0/common", "bad")
	f.do("services", "apply", f.withCommand("old", probe+", max_delete: 1"), "--wait", "all")
	runs, _ := os.ReadFile(f.top + "/runs")
	for _, m := range f.hosts {
		var own []string
		for line := range strings.Lines(string(runs)) {
			if words := strings.Fields(line); words[0] == m.name {
				own = append(own, words[1])
			}
		}
		if got := strings.Join(own, " "); got != "old old" { // for the value, and for its rollback
			t.Errorf("%s has run %q", m.name, got)
		}
	}
}

// The services are stopped when the value is written, so the trial is the first to load it.
func TestUndoLoadsNoValueThatTheTrialHasRefused(t *testing.T) {
	testkit.Slow(t)
	f := newFleet(t)
	file := f.top + "/$HOST/srv/app/common"
	settings := fmt.Sprintf("prefix: /p0, hold: 200ms, timeout: 3s, rollback: true, probe: '! grep -q bad %s'", file)
	isBad := fmt.Sprintf("$(grep -c bad %s)", file)
	f.do("services", "apply", f.withCommand("old"+isBad, settings), "--wait", "all")
	for _, m := range f.hosts {
		m.mu.Lock()
		m.stop("syncagent-mirror@app", syscall.SIGTERM)
		m.mu.Unlock()
	}
	f.do("put", "/p0/common", "bad", "--wait", "all", "--for", "stored")
	if code, out := f.hosts[0].run("", "services", "apply", f.withCommand("new"+isBad, settings), "--wait", "all"); code != 7 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	f.eventually(func() string {
		for _, m := range f.hosts {
			if _, out := m.run("", "status"); strings.Contains(out, "srv/app: incomplete") {
				return ""
			}
		}
		return "no earlier service has refused the value"
	})
	if runs := f.runs(); !slices.Contains(runs, "new1") || slices.Contains(runs, "old1") {
		t.Errorf("the commands have run for %v", runs)
	}
}

// The refused command runs in a rollback only if it may have loaded files that are gone now.
func TestRollbackRepeatsARefusedCommandOnlyForOtherFiles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, c := range []struct{ name, settings, want string }{
		{"no file has changed", failingProbe + ", prefix: /p0", "new old"},
		{"the check has refused files in place", "check: 'false', check_in_place: true, prefix: /p1", "old"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFleet(t)
			f.do("services", "apply", f.withCommand("old", "prefix: /p0"), "--wait", "all")
			must(t, os.Remove(f.top+"/runs"))
			if code, out := f.hosts[0].run("", "services", "apply", f.withCommand("new", c.settings), "--wait", "all", "--timeout", "2m"); code != 7 {
				t.Fatalf("exit code %d: %s", code, out)
			}
			if got := strings.Join(f.runs(), " "); got != c.want {
				t.Errorf("the commands that have run are %q, want %q", got, c.want)
			}
		})
	}
}
