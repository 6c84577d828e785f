package mirrorset

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

func TestWaitIsOverdueTenMinutesAfterItsTime(t *testing.T) {
	t.Parallel()
	const (
		explained = 3 * time.Minute
		never     = time.Duration(0)
		onTime    = explained + overdueAfter
	)
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	writtenAfter := func(d time.Duration) record.Version {
		return record.Version{HLC: record.HLC(start.Add(d).UnixMilli()) << 16}
	}
	waitsFor := func(written, had time.Duration) state.Full {
		return state.Full{Waiting: []mirror.Planned{{Path: "/p/a", Version: writtenAfter(written), Had: writtenAfter(had)}}}
	}
	open := func(change uint64) []progress.Verdict {
		return []progress.Verdict{{Change: change, Result: progress.ResultOpen}}
	}
	syncing, ok := mirror.StateSyncing, mirror.StateOK
	for name, c := range map[string]struct {
		at   func(passed time.Duration) (mirror.State, state.Full)
		want time.Duration
		says string
	}{
		"its turn": {func(time.Duration) (mirror.State, state.Full) { return syncing, waitsFor(0, -time.Hour) }, onTime, "its turn"},
		"later writes": {func(d time.Duration) (mirror.State, state.Full) {
			s := waitsFor(d, -time.Hour)
			s.Changed = start.Add(d) // backends pass it
			return syncing, s
		}, onTime, "2030-01-01T00:00:00Z"},
		"a write of yesterday": {func(time.Duration) (mirror.State, state.Full) {
			return syncing, waitsFor(-24*time.Hour, -48*time.Hour)
		}, explained, "its turn"},
		"changes that pass": {func(d time.Duration) (mirror.State, state.Full) {
			s := waitsFor(d, d.Truncate(time.Minute)-time.Minute)
			s.Changed, s.Unsettled = start.Add(d.Truncate(time.Minute)), open(uint64(d/time.Minute))
			return syncing, s
		}, never, ""},
		"commands":        {func(time.Duration) (mirror.State, state.Full) { return ok, state.Full{Unsettled: open(7)} }, onTime, "its commands"},
		"a start":         {func(time.Duration) (mirror.State, state.Full) { return mirror.StateStarting, state.Full{} }, onTime, "starting"},
		"syncing in vain": {func(time.Duration) (mirror.State, state.Full) { return syncing, state.Full{} }, onTime, "syncing"},
		"nothing":         {func(time.Duration) (mirror.State, state.Full) { return ok, state.Full{} }, never, ""},
		"waits that end": {func(d time.Duration) (mirror.State, state.Full) {
			return []mirror.State{syncing, ok}[d/time.Minute%2], state.Full{}
		}, never, ""},
	} {
		for _, restartEvery := range []time.Duration{time.Hour, 4 * time.Minute} {
			file := filepath.Join(t.TempDir(), "waits.json")
			w, got, message := openWaits(file, quiet()), never, ""
			for passed := time.Duration(0); passed < 2*onTime && got == never; passed += overdueInterval {
				word, s := c.at(passed)
				if passed > 0 && passed%restartEvery == 0 {
					w, word, s = openWaits(file, quiet()), mirror.StateStarting, state.Full{}
				}
				s.Status, s.CommandsTake = &apiv1.Mirror{Name: "app", Dir: "/d", Mode: "pull", State: string(word)}, explained
				message = w.overdue([]state.Full{s}, start.Add(passed))["app"].Message
				w.save(start.Add(passed))
				if message != "" {
					got = passed
				}
			}
			if got < c.want || got > c.want+overdueInterval || !strings.Contains(message, c.says) {
				t.Errorf("%s, with a restart every %s: %q after %s, want %q after %s", name, restartEvery, message, got, c.says, c.want)
			}
		}
	}
}

func TestTwinDoesNotPostponeAnAlarm(t *testing.T) {
	t.Parallel()
	w, start := openWaits("", quiet()), time.Now()
	waits := func(key string, change uint64) state.Full {
		status := &apiv1.Mirror{Name: "/d", Dir: "/d", State: string(mirror.StateOK)}
		return state.Full{Key: key, Status: status, Unsettled: []progress.Verdict{{Change: change, Result: progress.ResultOpen}}}
	}
	var messages map[string]alarm.Alarm
	for passed := time.Duration(0); passed <= overdueAfter+time.Minute; passed += time.Minute {
		messages = w.overdue([]state.Full{waits("stuck", 1), waits("busy", uint64(passed))}, start.Add(passed))
	}
	if messages["/d"].Message == "" {
		t.Error("no alarm")
	}
}

func TestOnlySettledServicesAreSkipped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change        func(one *service)
		kept, skipped bool
	}{
		"idle":            {change: func(*service) {}, skipped: true},
		"kept earlier":    {change: func(*service) {}, kept: true},
		"syncing":         {change: func(one *service) { one.last.Status.State = string(mirror.StateSyncing) }},
		"without room":    {change: func(one *service) { one.last.Status.Cause = alarmcode.CauseNoRoom }},
		"with waves":      {change: func(one *service) { one.gate = &gates.Gate{} }},
		"with a check":    {change: func(one *service) { one.last.Good.Known = true }},
		"refusing":        {change: func(one *service) { one.last.Refused = refusingMirror().Refused }},
		"waiting":         {change: func(one *service) { one.last.Waiting = []mirror.Planned{{Path: "/app/new"}} }},
		"running command": {change: func(one *service) { one.last.Unsettled = []progress.Verdict{{Result: progress.ResultOpen}} }},
	} {
		one := &service{last: state.Full{Status: appMirror(mirror.StateOK).Status}}
		one.Dir = "/out"
		c.change(one)
		b := newKeeperBench(t)
		if c.kept {
			b.looks(1, refusingMirror())
		}
		s := &services{list: map[string]*service{"id": one}}
		if skipped := len(s.listedUnlessSettled(b.keeper)) == 0; skipped != c.skipped {
			t.Errorf("%s: skipped is %t", name, skipped)
		}
	}
}

func TestEndOfTheLastWaitIsSaved(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "waits.json")
	w, now := openWaits(file, quiet()), time.Now()
	for i, word := range []mirror.State{mirror.StateOK, mirror.StateSyncing, mirror.StateOK} {
		for range 2 {
			now = now.Add(overdueInterval)
			w.overdue([]state.Full{appMirror(word)}, now)
			w.save(now)
		}
		if saved := openWaits(file, quiet()).oldest; len(saved) != i%2 {
			t.Errorf("while the mirror is %s, the file has %v", word, saved)
		}
	}
}

func TestAbandonedRolloutRaisesAnAlarmWhereItsFilesAre(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := worldOf(t, 1, nil)
		write := func(ops ...crdtstore.Op) {
			_, err := w.store.Write(t.Context(), ops)
			w.must(err)
		}
		driver := crdtstore.Op{Path: rollout.DriverPath("/app"), Value: []byte(`{"state":"running"}`)}
		var watch rolloutWatch
		file := filepath.Join(t.TempDir(), "waits.json")
		expect := func(when, shown string, want bool) {
			t.Helper()
			restarted := openWaits(file, quiet())
			restarted.save(time.Now())
			got, err := watch.abandoned(w.store, record.PublicKey{}, restarted.began, func() []string { return []string{shown} })
			if err != nil || (got["/app"] != "") != want {
				t.Errorf("%s, a host with %s has %v, %v", when, shown, got, err)
			}
		}
		expect("before", "/app", false)
		write(crdtstore.Op{Path: rollout.PlanPath("/app"), Value: []byte("{}")}, driver)
		time.Sleep(overdueAfter)
		write(crdtstore.Op{Path: "/app/other", Value: []byte("1")})
		expect("after ten minutes", "/app", false)
		time.Sleep(time.Minute)
		expect("after eleven", "/app/site", true)
		expect("after eleven", "/other", false)
		write(driver)
		expect("when it continues", "/app", false)
		time.Sleep(time.Hour)
		expect("an hour later", "/", true)
		w.must(os.Remove(file))
		expect("after an upgrade", "/", false)
		time.Sleep(overdueAfter)
		expect("ten minutes after the upgrade", "/", false)
		time.Sleep(time.Second)
		expect("a moment later", "/", true)
		write(crdtstore.Op{Path: rollout.PlanPath("/app"), Delete: true})
		expect("after its end", "/app", false)
	})
}

func TestStateSaysHowLongAProbeTakes(t *testing.T) {
	t.Parallel()
	mc := config.MirrorConfig{Prefix: "/p", Dir: t.TempDir(),
		OnChange: []string{"true"}, Probe: []string{"true"}, Hold: config.Duration(time.Minute), Splay: config.Duration(time.Hour)}
	one, err := mirrors.New(&mc, mirrors.Source{}, mirrors.Setup{StateDir: t.TempDir(), Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	own := state.Full{Mirror: stateOfMirror(one)}
	sent, err := state.OfReport(own.Message(), time.Now())
	if err != nil || sent.Status.GetProbeMs() != 90_000 || sent.CommandsTake != time.Hour+2*time.Minute {
		t.Errorf("the probe takes %d ms, and all commands %s, %v", sent.Status.GetProbeMs(), sent.CommandsTake, err)
	}
}
