package mirrorset

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/rollout"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func TestWaitExpectsAServiceOnlyAroundARestartOfTheHostOrAgent(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services.json")
	synctest.Test(t, func(t *testing.T) {
		var s *services
		start := func() {
			var err error
			s, err = newServices(nil, file, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
		}
		runAndStop := func() {
			r := report("/srv/files", "pull")
			if _, _, err := s.take(r); err != nil {
				t.Fatal(err)
			}
			s.ended(r.GetId())
			s.save()
		}
		wantFault := func(when string, want bool) {
			t.Helper()
			p := progress.PathVersion{Path: "/p/a", Version: record.Version{HLC: 1}}
			if got := progressOf(s, p); !got.Mirrored || got.Stage != progress.StageNone || (!got.Fault.IsZero()) != want {
				t.Errorf("%s: %+v", when, got)
			}
			if setOf(s).states()[0].Runs() {
				t.Errorf("%s: the waves wait for it", when)
			}
		}
		start()
		runAndStop()
		wantFault("it has stopped under a running agent", true)
		start()
		wantFault("the agent has just started", false)
		time.Sleep(startGrace)
		wantFault("it stays away", true)
		start()
		runAndStop()
		wantFault("it has reported and stopped within the grace", true)
		last := report("/srv/files", "pull")
		last.Revision, last.Mirror.Cause = state.ReportRevision, alarmcode.CauseHostStops
		if _, err := s.report(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		wantFault("its host shuts down", false)
		time.Sleep(startGrace)
		wantFault("the agent has outlasted the shutdown", true)
	})
}

func TestRolloutChoosesASlowServiceOnlyForThePathsThatItHasReported(t *testing.T) {
	t.Parallel()
	s, err := newServices(nil, "", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	r := report("/srv/conf", api.ModeTemplate)
	r.Uses = []string{"/p/db"}
	if _, _, err := s.take(r); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, path      string
		awaited, counts bool
	}{
		{"a rollout of a path that it uses", "/p/db/conf", false, true},
		{"a rollout of another path", "/p/web/conf", false, false},
		{"a wait, since its next text may use the path", "/p/web/conf", true, true},
	} {
		f := setOf(s).fileOf(s.listed()[0], question{Path: c.path, Version: record.Version{HLC: 1}}, func() bool { return c.awaited })
		if f.Mirrored != c.counts {
			t.Errorf("%s: the service counts: %v, want %v", c.name, f.Mirrored, c.counts)
		}
	}
}

// Before its first text, a template claims its whole prefix. A rollout that chose it for another path would wait until its step times out.
func TestRolloutChoosesNoTemplateBeforeItsFirstText(t *testing.T) {
	t.Parallel()
	store, self := mirrortest.LoneStore(t), record.PublicKey{1}
	staged := progress.PathVersion{Path: rollout.FilePath("/p", "conf"), Version: record.Version{HLC: 1}}
	newSet := func(mirrors ...*local) *Set {
		s, err := newServices(nil, "", quiet())
		if err != nil {
			t.Fatal(err)
		}
		return &Set{o: Options{Store: staging.New(store, self, func() bool { return true }, nil)}, services: s, now: &group{list: mirrors}}
	}
	serviceThatUses := func(paths ...string) *Set {
		set, r := newSet(), report("/srv/conf", api.ModeTemplate)
		r.Uses, r.Mirror.Rollouts = paths, true
		claim := state.File{Mirrored: true, Missing: true}
		r.Answers = append(r.Answers, claim.Message(&apiv1.MirrorQuestion{Path: "/p/conf", Version: staged.Version.String()}))
		if _, _, err := set.services.take(r); err != nil {
			t.Fatal(err)
		}
		return set
	}
	tc := &config.TemplateConfig{Source: "/p/template", FromStore: true}
	inAgent, err := mirrors.NewTemplate(tc, filepath.Join(t.TempDir(), "conf"), nil, mirrors.Setup{StateDir: t.TempDir(), Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	want := func(name string, set *Set, fault bool) {
		t.Helper()
		if got := set.rolloutProgress(staged); !got.Mirrored || got.Stage != progress.StageNone || (!got.Fault.IsZero()) != fault {
			t.Errorf("%s: %+v", name, got)
		}
	}
	want("in the agent", newSet(&local{Local: mirrors.NewLocal(inAgent, mirrors.Agent{})}), true)
	want("a service", serviceThatUses(), true)
	want("a service whose answer is older than its first text", serviceThatUses("/p/other"), true)
	want("a service that reads the path", serviceThatUses("/p/conf"), false)
	mirrortest.Write(t, store, crdtstore.Op{Path: rollout.ReachedPath("/p"), Value: fmt.Appendf(nil, `{"hosts":["%s"]}`, self)})
	want("in the agent of a host that restarts in its step", newSet(&local{Local: mirrors.NewLocal(inAgent, mirrors.Agent{})}), false)
	want("a service that restarts in its step", serviceThatUses(), false)
}

func TestHostNamesTheMirrorThatRefusedAVersionBeforeOneThatHoldsIt(t *testing.T) {
	t.Parallel()
	p := progress.PathVersion{Path: "/p/conf", Version: record.Version{HLC: 2}}
	for _, dirs := range [][]string{{"/srv/a", "/srv/b"}, {"/srv/b", "/srv/a"}} {
		s, err := newServices(nil, "", quiet())
		if err != nil {
			t.Fatal(err)
		}
		for i, lacks := range []mirror.Progress{{Fault: holdup.Fault("it waits"), Kind: progress.FaultHeld}, {Fault: holdup.Fault("it was rolled back")}} {
			lacks.Missing, lacks.FaultOf = true, p.Version
			r, f := report(dirs[i], "pull"), state.File{Mirrored: true, Progress: lacks}
			r.Answers = append(r.Answers, f.Message(&apiv1.MirrorQuestion{Path: p.Path, Version: p.Version.String()}))
			if _, _, err := s.take(r); err != nil {
				t.Fatal(err)
			}
		}
		got := setOf(s).progress(question{PathVersion: p, shown: p.Version, visible: true})
		if want := "mirror " + dirs[1] + ": it was rolled back"; got.Fault.String() != want {
			t.Errorf("the fault is %q, want %q", got.Fault, want)
		}
	}
}

func TestWaitExpectsOnlyTheProcessThatATrialStops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, err := newServices(nil, "", quiet())
		if err != nil {
			t.Fatal(err)
		}
		r := report("/srv/files", "pull")
		r.Mirror.Name = "web"
		run := func(process string) {
			r.Id = process
			if _, _, err := s.take(r); err != nil {
				t.Fatal(err)
			}
		}
		announce := func(name, dir string) {
			s.takeTrialStops(&apiv1.TrialStops{Services: []*apiv1.TrialStops_Service{{Name: name, Dirs: []string{dir}}}})
		}
		wantFault := func(when string, want bool) {
			t.Helper()
			got := progressOf(s, progress.PathVersion{Path: "/p/a", Version: record.Version{HLC: 1}})
			if !got.Mirrored || got.Stage != progress.StageNone || (!got.Fault.IsZero()) != want {
				t.Errorf("%s: %+v", when, got)
			}
		}
		run("first")
		announce("web", "/srv/files")
		run("first") // its last report comes after the notice
		s.ended("first")
		time.Sleep(2 * startGrace)
		wantFault("a rollback takes long", false)
		s.takeTrialStops(&apiv1.TrialStops{})
		wantFault("the trial has just ended", false)
		time.Sleep(startGrace)
		wantFault("it has not started after the trial", true)

		announce("web", "/srv/files")
		run("second")
		s.ended("second")
		wantFault("an operator has stopped its successor", true)
		announce("other", "/srv/files")
		wantFault("the trial stops a service with another name", true)
		announce("web", "/srv/other")
		wantFault("the trial stops a service with another directory", true)

		announce("web", "/srv/files")
		time.Sleep(trialGrace)
		wantFault("the trial never ends", true)
	})
}
