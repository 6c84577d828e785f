//go:build faults

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/test/fault"
	"syncagent/test/process"
)

// scenarios says, by the first part of a failpoint's name, what brings an agent there.
var scenarios = map[string]func(*victim){
	"create": replicates, "start": replicates, "turn": replicates, "segment": replicates,
	"sync": replicates, "fetch": replicates, "peers": replicates,
	"mirror": mirrors, "journal": mirrors, "trigger": mirrors, "watch": mirrors,
	"rebuild": rebuilds, "scrub": scrubs, "rewrite": erases, "restore": restores, "commit": writesMuch, "history": compacts,
}

// after names the death that has to come first, for steps of a recovery.
var after = map[string]string{"mirror.recovered": "mirror.renamed", "commit.take-back": "commit.between"}

// TestFailpointsOfAnAgent lets a real agent die at every named step of the product while it replicates, mirrors, rebuilds
// or rewrites its store, or is restored from a backup. The next start must bring everything right: what was acknowledged, files, triggers.
func TestFailpointsOfAnAgent(t *testing.T) {
	points, err := fault.Find("../..")
	if err != nil {
		t.Fatal(err)
	}
	if len(points) < 25 {
		t.Errorf("%d failpoints only", len(points))
	}
	for _, point := range points {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			kind, _, _ := strings.Cut(point, ".")
			scenario := scenarios[kind]
			if scenario == nil {
				t.Fatal("no scenario brings an agent there")
			}
			v := newVictim(t, point)
			scenario(v)
			if v.deaths < v.due {
				t.Errorf("it does not come by there: %d deaths, %d are due", v.deaths, v.due)
			}
		})
	}
}

// victim is host b of two, which dies when it comes to a point.
type victim struct {
	*process.Host
	t      *testing.T
	fleet  *process.Fleet
	a      *process.Host
	points []string // still to die at
	deaths int
	due    int
	acked  map[string]string
}

func newVictim(t *testing.T, point string) *victim {
	f := process.NewFleet(t, "a", "b")
	v := &victim{Host: f.Hosts[1], t: t, fleet: f, a: f.Hosts[0], points: []string{point}, acked: map[string]string{}}
	if first := after[point]; first != "" {
		v.points = []string{first, point}
	}
	v.due = len(v.points)
	v.a.Start()
	return v
}

// revive starts the victim if it does not run, until it does. The next start after a death has the next point.
func (v *victim) revive() {
	v.t.Helper()
	for v.Agent == nil || !v.Alive() {
		if v.Agent != nil {
			v.died()
		}
		v.Env = nil
		if len(v.points) > 0 {
			v.Env = []string{"SYNCAGENT_FAILPOINT=" + v.points[0]}
		}
		err := v.TryStart()
		switch {
		case err != nil && len(v.points) == 0:
			v.t.Fatal(err)
		case err != nil:
			v.deaths, v.points = v.deaths+1, v.points[1:]
		}
	}
}

// died takes note of how the agent ended.
func (v *victim) died() {
	v.t.Helper()
	s, ok := v.Agent.ProcessState.Sys().(syscall.WaitStatus)
	if !ok || s.Signal() != syscall.SIGKILL || len(v.points) == 0 {
		v.t.Fatalf("it ended by itself: %s", v.Agent.ProcessState)
	}
	v.deaths, v.points = v.deaths+1, v.points[1:]
	v.Agent = nil
}

// until waits for a condition, and starts the victim again whenever it has died.
func (v *victim) until(condition func() error) {
	v.t.Helper()
	process.Eventually(v.t, func() error {
		v.revive()
		return condition()
	})
}

// acknowledged has the victim write until it says that it has written.
func (v *victim) acknowledged(values map[string]string) {
	v.t.Helper()
	v.until(func() error { return v.Batch(values) })
	maps.Copy(v.acked, values)
}

// whole waits until both agents are equal and show all that was acknowledged.
func (v *victim) whole() {
	v.t.Helper()
	v.until(func() error { return process.Equal(v.fleet.Hosts...) })
	for _, h := range v.fleet.Hosts {
		shown := h.MustList("/")
		for path, value := range v.acked {
			if shown[path] != value {
				v.t.Errorf("%s lost %s", h.Name, path)
			}
		}
	}
}

// rules signs a policy on the other host and waits until the victim has it.
func (v *victim) rules(rules ...string) {
	v.t.Helper()
	running := v.Agent
	v.Agent = nil // it may die of it: waiting for it is not the fleet's
	v.fleet.Apply(rules...)
	v.Agent = running
	v.until(func() error {
		s, err := v.TryStatus()
		if err == nil && int(s.PolicySerial) != v.fleet.Serial {
			err = fmt.Errorf("%s has policy %d", v.Name, s.PolicySerial)
		}
		return err
	})
}

// large is a batch that a turn stores ahead, in more than one commit.
func large(dir string) map[string]string {
	values := map[string]string{}
	for i := range 8 {
		values[fmt.Sprintf("%s/%d", dir, i)] = strings.Repeat("large", 50_000)
	}
	return values
}

// replicates is the life of a new host: it gets a policy and what is there, writes, and is granted more.
func replicates(v *victim) {
	v.fleet.Apply("@hosts /app rw", "a /late rw")
	v.a.MustBatch(generation("/app/old", 1))
	v.a.MustBatch(large("/app/large"))
	v.a.MustPut("/late/value", "granted later")
	v.revive()
	v.until(func() error { return v.Shows("/app/old/000", "generation 1") })
	v.acknowledged(map[string]string{"/app/b": "one"})
	v.acknowledged(generation("/app/new", 2))
	v.acknowledged(large("/app/mine"))
	v.rules("@hosts /app rw", "@hosts /late rw")
	v.until(func() error { return v.Shows("/late/value", "granted later") })
	v.acknowledged(map[string]string{"/app/b": "two"})
	v.whole()
}

// writesMuch makes the largest blocks: more rows than a transaction of the store holds.
func writesMuch(v *victim) {
	v.fleet.Apply(process.Everything)
	v.revive()
	values := map[string]string{}
	for i := range 865 {
		values[fmt.Sprintf("%s/%031d", strings.Repeat("/"+strings.Repeat("d", 31), 31), i)] = "v"
	}
	v.acknowledged(values)
	v.acknowledged(map[string]string{"/after": "it"})
	v.whole()
}

// mirrors keeps one directory with a trigger and one whose changes are tried and taken back.
func mirrors(v *victim) {
	files, guarded := filepath.Join(v.Dir, "files"), filepath.Join(v.Dir, "guarded")
	v.Configure(fmt.Sprintf(`mirrors:
  - {prefix: /app, dir: %s, max_delete: 100%%, triggers_dir: %s}
  - {prefix: /guarded, dir: %s, rollback: true, on_change: [sh, -c, '! grep -q bad "$SYNCAGENT_DIR/conf"']}
`, files, trigger(v.Host, "/app", `cat "$SYNCAGENT_DIR/state"`), guarded))
	v.fleet.Apply(process.Everything)
	v.revive()
	v.a.MustBatch(map[string]string{"/app/state": "1\n", "/app/sub/dir/file": "1", "/guarded/conf": "good 1"})
	v.until(func() error { return process.FileIs(filepath.Join(guarded, "conf"), "good 1") })
	v.lastLine("1")
	v.a.MustPut("/guarded/conf", "bad")
	v.until(func() error {
		s, err := v.TryStatus()
		if err == nil && !strings.Contains(fmt.Sprint(s.Mirrors), "rolled back") {
			err = fmt.Errorf("mirrors %v", s.Mirrors)
		}
		return err
	})
	v.a.MustBatch(map[string]string{"/app/state": "2\n", "/app/sub/dir/file": "", "/guarded/conf": "good 2"})
	v.lastLine("2")
	if slices.Contains(v.points, "journal.rewritten") {
		v.fillJournal(files)
	}
	if slices.Contains(v.points, "journal.started-over") {
		v.Stop()
		if err := os.RemoveAll(files); err != nil {
			v.t.Fatal(err)
		}
		v.revive()
	}
	v.a.MustBatch(map[string]string{"/app/state": "3\n", "/app/sub/other": "3"})
	v.lastLine("3")
	v.until(func() error { return process.FileIs(filepath.Join(guarded, "conf"), "good 2") })
	v.whole()
	for path, value := range v.MustList("/app") {
		if err := process.FileIs(filepath.Join(files, strings.TrimPrefix(path, "/app")), value); err != nil {
			v.t.Error(err)
		}
	}
	if _, err := os.Stat(filepath.Join(files, "sub", "dir")); !os.IsNotExist(err) {
		v.t.Errorf("a directory without files stays: %v", err)
	}
	for _, dir := range []string{files, guarded} {
		if left, err := filepath.Glob(filepath.Join(dir, ".syncagent*tmp*")); err != nil || len(left) > 0 {
			v.t.Errorf("left behind: %v, %v", left, err)
		}
	}
}

// fillJournal changes files with long names until the mirror's journal is rewritten. Each state is waited for: of those
// that come faster than the mirror follows it notes the last one only.
func (v *victim) fillJournal(dir string) {
	long := strings.Repeat("name", 50)
	for n := 0; len(v.points) > 0; n++ {
		values := map[string]string{}
		for i := range 800 {
			values[fmt.Sprintf("/app/long/%s%d", long, i)] = fmt.Sprint(n)
		}
		v.a.MustBatch(values)
		v.until(func() error { return process.FileIs(filepath.Join(dir, "long", long+"799"), fmt.Sprint(n)) })
		if n == 20 {
			v.t.Fatal("the journal grows and grows")
		}
	}
}

// lastLine waits until the trigger has seen this state.
func (v *victim) lastLine(want string) {
	v.t.Helper()
	v.until(func() error {
		lines := triggered(v.Host)
		if got := lines[len(lines)-1]; got != want {
			return fmt.Errorf("the trigger saw %q, want %q", got, want)
		}
		return nil
	})
}

// rebuilds lets the victim start with a store that is damaged, and which alone has what it wrote last.
func rebuilds(v *victim) {
	v.Start()
	v.fleet.Apply(process.Everything)
	v.until(func() error { return process.Equal(v.fleet.Hosts...) })
	v.a.Stop()
	for n := range 5 {
		v.MustPut(fmt.Sprintf("/only/b/%d", n), "mine")
		v.acked[fmt.Sprintf("/only/b/%d", n)] = "mine"
	}
	v.Stop()
	if err := os.WriteFile(filepath.Join(v.Data(), "store", "MANIFEST"), []byte("damage"), 0o600); err != nil {
		v.t.Fatal(err)
	}
	v.revive()
	v.until(func() error {
		s, err := v.TryStatus()
		if err == nil && !strings.Contains(fmt.Sprint(s.Alarms), "store-damaged") {
			err = fmt.Errorf("no alarm: %v", s.Alarms)
		}
		return err
	})
	v.a.Start()
	v.whole()
}

// scrubs withdraws a right, and the next start leaves no byte of what may no longer be read.
func scrubs(v *victim) {
	s := &secrets{known: map[[window]byte]string{}}
	secret := s.of(200)
	v.Start()
	v.fleet.Apply(process.Everything)
	v.MustPut("/kept", "v")
	v.a.MustPut("/secret/value", secret)
	v.until(func() error { return v.Shows("/secret/value", secret) })
	v.fleet.Apply("@hosts /kept rw", "a / write") // with no reader left, nothing waits for a handover
	v.until(func() error {
		s, err := v.TryStatus()
		if err == nil && s.Entries != 1 {
			err = fmt.Errorf("it holds %d entries", s.Entries)
		}
		return err
	})
	v.Stop()
	v.revive()
	v.until(func() error { return v.Shows("/kept", "v") })
	v.acknowledged(map[string]string{"/kept": "w"})
	v.Stop()
	s.mustNotBeIn(v.t, v.Data(), "after the rewrite")
}

// erases has the victim rewrite its store while it runs. After its death, the erasure continues without another command.
func erases(v *victim) {
	s := newSecrets()
	v.revive()
	v.fleet.Apply(process.Everything)
	v.acknowledged(map[string]string{"/kept": "v"})
	v.a.MustPut("/secret", s.of(200))
	v.whole()
	s.mustBeIn(v.t, v.Host)
	v.a.Must("rm", "/secret")
	v.whole()
	process.Eventually(v.t, func() error { // the order must be out; whether the victim confirms in time does not matter
		_, err := erase(v.a, "/secret", "--timeout", "2s")
		return err
	})
	v.until(func() error { return s.goneFrom(v.t, v.Host) })
	v.until(func() error { return confirmed(v.a, "/secret") })
	v.whole()
}

// compacts replaces what the victim wrote, after its history of a week has passed.
func compacts(v *victim) {
	const weekAgo = "SYNCAGENT_CLOCK=-200h"
	v.a.Stop()
	v.a.Env, v.Env = []string{weekAgo}, []string{weekAgo}
	v.fleet.Start()
	v.fleet.Apply(process.Everything)
	for n := range 20 {
		v.MustPut("/often", fmt.Sprint(n))
	}
	v.MustPut("/once", "v")
	v.acked = map[string]string{"/often": "19", "/once": "v"}
	v.until(func() error { return process.Equal(v.fleet.Hosts...) })
	v.a.Stop()
	v.Stop()

	v.a.Env = nil
	v.a.Start()
	v.revive()
	v.until(func() error {
		ctx, cancel := context.WithTimeout(v.t.Context(), process.Patience)
		defer cancel()
		r, err := v.Client.Storage.Compact(ctx, connect.NewRequest(&apiv1.CompactRequest{}))
		if err != nil {
			return err
		}
		s, err := v.TryStatus()
		if err == nil && s.Blocks > 9 {
			err = fmt.Errorf("%s has %d blocks, %d bytes of its own", v.Name, s.Blocks, r.Msg.GetOwnHistory().GetBytes())
		}
		return err
	})
	v.acknowledged(map[string]string{"/after": "it"})
	v.whole()
}

// restores lets the command die that makes the victim's store of a backup. What it leaves is nothing, or all: then a
// second restore refuses to go over it.
func restores(v *victim) {
	v.fleet.Apply(process.Everything)
	v.acked = generation("/app", 1)
	v.a.MustBatch(v.acked)
	large := filepath.Join(v.a.Dir, "large")
	if err := os.WriteFile(large, bytes.Repeat([]byte("large"), 100_000), 0o600); err != nil {
		v.t.Fatal(err)
	}
	v.a.Must("put", "/app/large", "@"+large)
	backup := filepath.Join(v.a.Dir, "backup")
	v.a.Must("backup", backup)
	v.a.Stop()

	dies := v.Command("restore-backup", backup)
	dies.Env = append(dies.Env, "SYNCAGENT_FAILPOINT="+v.points[0])
	out, _ := dies.CombinedOutput()
	if s, ok := dies.ProcessState.Sys().(syscall.WaitStatus); !ok || s.Signal() != syscall.SIGKILL {
		v.t.Fatalf("it ended by itself: %s\n%s", dies.ProcessState, out)
	}
	v.deaths++
	whole := v.points[0] == "restore.in-place"
	v.points = nil
	if _, errs, code := v.Run("restore-backup", backup); whole && code == 0 || !whole && code != 0 {
		v.t.Fatalf("the second restore ends with exit code %d: %s", code, errs)
	}
	v.Start()
	if v.Must("get", "/app/large") != strings.Repeat("large", 100_000) {
		v.t.Error("the large value is not whole")
	}
	v.a.Start()
	v.whole()
}

// confirmed returns an error unless all hosts confirm an earlier erasure.
func confirmed(h *process.Host, path string) error {
	if _, errs, code := h.Run("erase", path, "--dry-run"); code != 0 {
		return fmt.Errorf("exit code %d: %s", code, errs)
	}
	return nil
}
