package mirrorset

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// Of two triggers one that works does not hide that the other fails.
func TestAlarmOfTwoTriggersWithOneCommand(t *testing.T) {
	spec := func(name, env string) trigger.Spec {
		return trigger.Spec{Name: name, Path: "/p", Command: `test "$OK" = yes`, Env: []string{"OK=" + env}, Timeout: time.Minute}
	}
	m, err := mirrors.New(&config.MirrorConfig{Name: "m", Prefix: "/p", Dir: t.TempDir()}, mirrortest.SlowSource{}, mirrors.Setup{
		StateDir: t.TempDir(), Triggers: []trigger.Spec{spec("a", "no"), spec("b", "yes")}, Log: quiet(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Once(t.Context()); err == nil {
		t.Fatal("none failed")
	}
	found := alarmsOf([]state.Mirror{stateOfMirror(m)}, nil, time.Now())
	if why := found[alarmcode.TriggerFailed]["m"].Message; why == "" || strings.Contains(why, "yes") {
		t.Errorf("it must be there without the command, which can hold a secret: %q", why)
	}
}

// While a mirror writes a change, the alarm about the change before it stays.
func TestAlarmStaysUntilTheOutcomeIsKnown(t *testing.T) {
	t.Parallel()
	before, now, after := mirrorAlarms{}, mirrorAlarms{}, mirrorAlarms{}
	in := func(word mirror.State, why string) *state.Mirror {
		return &state.Mirror{Status: &apiv1.Mirror{Name: "m", State: string(word), LastError: why}}
	}
	before.addState(in(mirror.StateIncomplete, "a file is in the way"), nil)
	now.addState(in(mirror.StateSyncing, ""), before)
	if got := now[alarmcode.MirrorIncomplete]["m"].Message; got != "a file is in the way" {
		t.Errorf("the message is %q", got)
	}
	after.addState(in(mirror.StateOK, ""), now)
	if len(after) > 0 {
		t.Errorf("alarms of a mirror that is well: %v", after)
	}
}

func TestAlarmDoesNotBlameAValueThatWasRepaired(t *testing.T) {
	t.Parallel()
	held := &apiv1.Mirror{Name: "m", State: string(mirror.StateHeld), Cause: alarmcode.CauseStopped, LastError: "held back: web1 stopped it"}
	waits := &apiv1.Mirror{Name: "m", State: string(mirror.StateSyncing), WaitReason: &apiv1.Reason{Kind: string(holdup.WaitTrying), Host: "web1"}}
	now := alarmsOf([]state.Mirror{{Status: waits}}, alarmsOf([]state.Mirror{{Status: held}}, nil, time.Now()), time.Now())
	if got := now[alarmcode.MirrorHeld]["m"].Message; strings.Contains(got, "stopped") || !strings.Contains(got, "web1 is testing") {
		t.Errorf("the message is %q", got)
	}
}

// A reload that fails leaves the alarms of the mirrors that go on.
func TestFailedReloadKeepsTheAlarmOfFaultyTriggerFiles(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	c := config.Default()
	c.DataDir, c.Network = filepath.Join(top, "data"), record.NetworkID{1}.String()
	m := spec.NewMirror()
	m.Prefix, m.Dir, m.TriggersDir = "/p", filepath.Join(top, "out"), filepath.Join(top, "triggers")
	c.Mirrors = []config.MirrorConfig{m}
	if err := errors.Join(os.Mkdir(m.TriggersDir, 0o755), os.WriteFile(filepath.Join(m.TriggersDir, "bad"), []byte("no json"), 0o644)); err != nil {
		t.Fatal(err)
	}
	alarms := alarm.New(quiet())
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	store, err := crdtstore.Open(crdtstore.Options{Dir: c.DataDir, Network: record.NetworkID{1}, Key: key, Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	set, err := New(&c, Options{
		Store: staging.New(store, record.PublicKey{}, func() bool { return true }, nil), CatchUp: NewCatchUp(), Alarms: alarms, Log: quiet(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- set.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	raised := func() bool {
		return slices.ContainsFunc(alarms.List(), func(a alarm.Alarm) bool { return a.Code == "trigger-files" && a.Subject == "/p" })
	}
	eventually(t, "the alarm", raised)
	next := c
	other := spec.NewMirror()
	other.Prefix, other.Dir, other.Owner = "/q", filepath.Join(top, "other"), "no-such-user"
	next.Mirrors = []config.MirrorConfig{other, m}
	if set.Replace(&next) == nil {
		t.Fatal("a mirror without its owner was made")
	}
	if !raised() {
		t.Error("the alarm is gone")
	}
	if err := os.WriteFile(filepath.Join(m.TriggersDir, "bad"), []byte(`{"path":"/p","command":"true"}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := set.Replace(&c); err != nil {
		t.Fatal(err)
	}
	eventually(t, "its end", func() bool { return !raised() })
	running := set.current()
	other = c.Mirrors[0]
	next.Mirrors = []config.MirrorConfig{other}
	if set.Replace(&next) != nil || set.last() != running {
		t.Error("a reload that changes nothing of the mirrors replaces them")
	}
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(90 * time.Second); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("no %s", what)
		}
	}
}

// An alarm is printed after the name of its mirror, so its message does not repeat the name.
func TestAlarmNamesItsMirrorOnce(t *testing.T) {
	t.Parallel()
	found := mirrorAlarms{}
	found.addState(&state.Mirror{Status: &apiv1.Mirror{Name: "/srv/a", State: string(mirror.StateHeld), LastError: "mirror /srv/a: too many files"}}, nil)
	if got := found[alarmcode.MirrorHeld]["/srv/a"].Message; got != "too many files" {
		t.Errorf("the message is %q", got)
	}
}

func TestAlarmGivesTheAdviceForItsCause(t *testing.T) {
	services, err := newServices(nil, "", quiet())
	if err != nil {
		t.Fatal(err)
	}
	set := &Set{o: Options{Alarms: alarm.New(quiet())}, services: services, now: &group{}, keeper: newKeeperBench(t).keeper}
	for _, c := range []struct{ state, cause, want, not string }{
		{"held", alarmcode.CauseRemovals, "syncagent restore", "acl revert"},
		{"syncing", "", "syncagent restore", "acl revert"},
		{"held", alarmcode.CauseRetained, "acl revert", "better value"},
		{"held", alarmcode.CauseStopped, "better value", "acl revert"},
		{"held", "of a later release", "acl revert", "syncagent restore"},
		{"failing", alarmcode.CauseStalled, "findmnt", "doctor"},
	} {
		r := report("/d", "pull")
		r.Mirror.State, r.Mirror.Cause, r.Mirror.LastError = c.state, c.cause, "why"
		if _, _, err := services.take(r); err != nil {
			t.Fatal(err)
		}
		set.updateAlarms()
		if list := set.o.Alarms.List(); len(list) != 1 || !strings.Contains(list[0].Hint, c.want) || strings.Contains(list[0].Hint, c.not) {
			t.Errorf("%+v: %+v", c, list)
		}
	}
}
