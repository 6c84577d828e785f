package mirrorset

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

func report(dir, mode string) *apiv1.ReportMirrorRequest {
	return &apiv1.ReportMirrorRequest{Id: "process of " + dir, Mirror: &apiv1.Mirror{Prefix: "/p", Dir: dir, Name: dir, Mode: mode, State: "ok"}}
}

// setOf returns a host that has only services.
func setOf(s *services) *Set { return &Set{services: s, now: &group{}} }

func statusOf(s *services) []*apiv1.Mirror {
	list, _ := setOf(s).Status()
	return list
}

func progressOf(s *services, p progress.PathVersion) fleet.MirrorProgress {
	return setOf(s).progress(question{PathVersion: p, shown: p.Version, visible: true})
}

// A service that was there is known after a restart, with the paths that it takes, until it is back or somebody takes it away.
func TestServicesAreRemembered(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services.json")
	load := func() *services {
		t.Helper()
		s, err := newServices(nil, file, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := load()
	runs := func(r *apiv1.ReportMirrorRequest) {
		t.Helper()
		if _, _, err := s.take(r); err != nil {
			t.Fatal(err)
		}
	}
	missing := func() (dirs []string) {
		list := statusOf(s)
		for _, m := range list {
			if m.GetState() == state.Gone {
				dirs = append(dirs, m.GetDir())
			}
		}
		return dirs
	}
	files, app := report("/srv/files", "pull"), report("/etc/app.conf", api.ModeTemplate)
	files.Exclude, app.Uses = []string{"*.tmp"}, []string{"/q/a", "/certs"}
	runs(files)
	runs(app)
	if list := missing(); len(list) > 0 {
		t.Errorf("missing though they run: %v", list)
	}
	s = load()
	if list := missing(); len(list) != 2 || list[0] != "/etc/app.conf" {
		t.Fatalf("missing %v", list)
	}
	for _, c := range []struct {
		dir, path string
		takes     bool
	}{
		{"/srv/files", "/p/a", true}, {"/srv/files", "/p/a.tmp", false}, {"/srv/files", "/q/a", false},
		{"/etc/app.conf", "/q/a", true}, {"/etc/app.conf", "/certs/web/key", true}, {"/etc/app.conf", "/p/a", false},
	} {
		if got := s.list[c.dir].takes(c.path); got != c.takes {
			t.Errorf("%s takes %s: %t", c.dir, c.path, got)
		}
	}
	gone := func(after time.Duration) map[string]alarm.Alarm {
		return alarmsOf(setOf(s).states(), nil, time.Now().Add(after))[alarmcode.MirrorGone]
	}
	if list := gone(0); len(list) > 0 {
		t.Errorf("an alarm during a restart: %v", list)
	}
	if list := gone(2 * restartTime); len(list) != 2 {
		t.Errorf("alarms %v", list)
	}
	runs(files)
	if !s.confirmEnd("/etc/app.conf") {
		t.Error("nobody can say that it does not come back")
	}
	if list := gone(0); len(list) > 0 || len(missing()) > 0 {
		t.Errorf("alarms stay: %v, missing %v", list, missing())
	}
	s = load()
	if len(s.list) != 1 {
		t.Errorf("known are %v", s.list)
	}
	if err := os.WriteFile(file, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s, err := newServices(nil, file, slog.New(slog.DiscardHandler)); err == nil || len(s.list) > 0 {
		t.Errorf("a damaged file: %v, %v", s.list, err)
	}
}

// A process that takes the place of another one, and one that ends though another does the same, leave one service.
func TestServiceOfTwoProcesses(t *testing.T) {
	t.Parallel()
	s, err := newServices(nil, filepath.Join(t.TempDir(), "services.json"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	first, second := report("/srv/files", "pull"), report("/srv/files", "pull")
	second.Id = "another"
	for _, r := range []*apiv1.ReportMirrorRequest{first, second} {
		if _, _, err := s.take(r); err != nil {
			t.Fatal(err)
		}
	}
	s.ended(first.GetId())
	if list := statusOf(s); len(list) != 1 || list[0].GetState() != "ok" {
		t.Errorf("one of two processes has ended: %v", list)
	}
	s.ended(second.GetId())
	if list := statusOf(s); len(list) != 1 || list[0].GetState() != state.Gone {
		t.Errorf("both have ended: %v", list)
	}
	if _, _, err := s.take(first); err != nil {
		t.Fatal(err)
	}
	if list := statusOf(s); len(list) != 1 || list[0].GetState() != "ok" {
		t.Errorf("it is back: %v", list)
	}
}

func TestServiceWhoseCheckSawOldFilesIsNotUpToDate(t *testing.T) {
	t.Parallel()
	s, err := newServices(nil, "", quiet())
	if err != nil {
		t.Fatal(err)
	}
	r, v := report("/d", "pull"), at(1)
	r.Answers = []*apiv1.MirrorAnswer{{Path: "/p/a", Version: v.String(), FileVersion: v.String()}}
	for _, why := range []string{"no mount namespace", ""} {
		r.Revision, r.State = state.ReportRevision, &apiv1.MirrorState{Faults: []*apiv1.MirrorFault{{Code: alarmcode.MirrorUnchecked, Message: why}}}
		if _, _, err := s.take(r); err != nil {
			t.Fatal(err)
		}
		found := alarmsOf(setOf(s).states(), nil, time.Now())
		p := progressOf(s, progress.PathVersion{Path: "/p/a", Version: v})
		if found[alarmcode.MirrorUnchecked]["/d"].Message != why || (p.Stage >= progress.StageMirrored) != (why == "") || strings.Contains(p.Fault.String(), "check_in_place") != (why != "") {
			t.Errorf("%q: alarms %v, progress %+v", why, found, p)
		}
	}
}

func TestHostThatLacksAServiceOfItsGroupIsNotUpToDate(t *testing.T) {
	t.Parallel()
	s, err := newServices(nil, "", quiet())
	if err != nil {
		t.Fatal(err)
	}
	r, at := report("/d", "pull"), progress.PathVersion{Path: api.ServicesPrefix + "/@web", Version: at(1)}
	r.Mirror.Prefix = api.ServicesPrefix
	r.Answers = []*apiv1.MirrorAnswer{{Path: at.Path, Version: at.Version.String(), FileVersion: at.Version.String()}}
	for _, why := range []string{"mirror a clashes", ""} {
		r.Revision, r.State = state.ReportRevision, &apiv1.MirrorState{Faults: []*apiv1.MirrorFault{{Code: alarmcode.Services, Message: why}}}
		r.Answers[0].Verdict = &apiv1.Verdict{Result: apiv1.Verdict_RESULT_PASSED}
		if why != "" {
			r.Answers[0].Verdict = &apiv1.Verdict{Result: apiv1.Verdict_RESULT_UNJUDGED, Why: why}
		}
		if _, _, err := s.take(r); err != nil {
			t.Fatal(err)
		}
		found := alarmsOf(setOf(s).states(), nil, time.Now())
		p := progressOf(s, at)
		if found[alarmcode.Services]["/d"].Message != why || len(found[alarmcode.MirrorUnchecked]) > 0 || (p.Stage == progress.StageTriggered) != (why == "") || !strings.HasSuffix(p.Fault.String(), why) {
			t.Errorf("%q: alarms %v, progress %+v", why, found, p)
		}
	}
}

// Services that never came back do not keep out one that starts. Too many that run do.
func TestGoneServicesMakeRoom(t *testing.T) {
	t.Parallel()
	s, err := newServices(nil, "", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	start := func(n int) error {
		_, _, err := s.take(report(fmt.Sprintf("/srv/%d", n), "pull"))
		return err
	}
	for n := range 2 * maxServices {
		if err := start(n); err != nil {
			t.Fatal(err)
		}
		if n < maxServices {
			s.ended(report(fmt.Sprintf("/srv/%d", n), "pull").GetId())
		}
	}
	if err := start(2 * maxServices); err == nil || len(s.list) != maxServices {
		t.Errorf("%d services, %v", len(s.list), err)
	}
}

func TestFailureToSaveServicesIsLoggedOnceAndRetried(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	var log strings.Builder
	s, err := newServices(nil, filepath.Join(dir, "services.json"), slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	s.list["id"] = &service{Dir: "/d"}
	s.save()
	s.save()
	if n := strings.Count(log.String(), "cannot record the services"); n != 1 {
		t.Errorf("the failure is logged %d times, want once", n)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	s.save()
	if again, err := newServices(nil, s.file.Name(), s.log); err != nil || len(again.list) != 1 {
		t.Errorf("after a restart: %v, %v; want the service", again.list, err)
	}
}

// stateOfMirror returns what an agent sees of a mirror in its own process.
func stateOfMirror(m *mirrors.Mirror) state.Mirror {
	return mirrors.NewLocal(m, mirrors.Agent{}).State()
}

// A service that old would drop its waves after a refusal.
func TestG14_ReportWithoutARevisionIsToldToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := newServices(nil, filepath.Join(t.TempDir(), "services.json"), quiet())
		if err != nil {
			t.Fatal(err)
		}
		answer, err := s.report(t.Context(), report("/srv/files", "pull"))
		if err != nil || answer.GetRevision() != state.ReportRevision || state.TurnOf(answer.GetTurn()).Take || state.TurnOf(answer.GetTurnAside()).Take {
			t.Errorf("the answer is {%v}: %v", answer, err)
		}
		if list := statusOf(s); len(list) > 0 {
			t.Errorf("the report was taken: %v", list)
		}
	})
}

func TestConfirmationFailsIfAServiceDoesNotListWhatItHolds(t *testing.T) {
	wake := make(chan struct{}, 1)
	slot := &commandSlot{wake: wake}
	go func() {
		<-wake
		slot.finish(&apiv1.MirrorResult{Id: slot.next().GetId()})
	}()
	if holds, err := holdsOf(t.Context(), remote{&services{}, &service{slot: slot}}); kv.CodeOf(err) != api.CodePrecondition {
		t.Errorf("it holds {%v}: %v", holds, err)
	}
}

func at(hlc int) record.Version { return record.Version{HLC: record.HLC(hlc)} }
