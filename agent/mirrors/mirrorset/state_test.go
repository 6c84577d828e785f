package mirrorset

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

func TestServiceRaisesTheAlarmsOfAMirrorInTheAgent(t *testing.T) {
	t.Parallel()
	m, err := mirrors.New(&config.MirrorConfig{Name: "m", Prefix: "/p", Dir: t.TempDir()}, mirrortest.SlowSource{}, mirrors.Setup{
		StateDir: t.TempDir(), Service: "m", Log: quiet(), Unread: "site.json: a stray comma", Amend: func(s *mirror.Status) { s.Omitted = "a clash" },
		Triggers: []trigger.Spec{{Name: "t", Path: "/p/a", Command: "sleep 60", Timeout: time.Millisecond}},
	})
	if err != nil {
		t.Fatal(err)
	}
	_ = m.Once(t.Context()) // its trigger fails
	agent, _ := newServices(nil, "", quiet())
	ctx, stop := context.WithCancel(t.Context())
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer stop()
	reporting.Go(func() { _ = m.Report(ctx, &client.Client{Mirrors: onlyServices{services: agent}}) })
	eventually(t, "report", func() bool { return len(agent.listed()) > 0 })
	own, reported := alarmsOf([]state.Mirror{stateOfMirror(m)}, nil, time.Now()), alarmsOf(setOf(agent).states(), nil, time.Now())
	if len(own) != 3 || !strings.Contains(own[alarmcode.TriggerFailed]["m"].Message, "/p/a: run command: timed out") || !maps.EqualFunc(own, reported, maps.Equal) {
		t.Errorf("in the agent: %v\nas a service: %v", own, reported)
	}
}

func TestWaitSucceedsOnlyWithARecordedPass(t *testing.T) {
	t.Parallel()
	q := question{Path: "/p/a", Version: at(1), shown: at(1), visible: true}
	for result, want := range map[progress.Result]progress.Stage{
		progress.ResultUnknown: progress.StageMirrored, progress.ResultOpen: progress.StageMirrored, progress.ResultPassed: progress.StageTriggered,
		progress.ResultRefused: progress.StageMirrored, progress.ResultUnjudged: progress.StageMirrored, 99: progress.StageMirrored,
	} {
		own := state.File{Mirrored: true, Version: at(1), Verdict: progress.Verdict{Result: result, Why: "why"}}
		sent := state.FileOf(own.Message(&apiv1.MirrorQuestion{}), &state.Mirror{}, time.Now())
		for _, f := range []state.File{own, sent} {
			got, fails := stageOf(&namedFile{File: f}, q), result == progress.ResultRefused || result == progress.ResultUnjudged
			if got.Stage != want || (!got.Fault.IsZero()) != fails {
				t.Errorf("result %d: %+v", result, got)
			}
		}
	}
}

func TestHeldRemovalDoesNotFailTheValueThatRestoresIt(t *testing.T) {
	t.Parallel()
	own := state.File{Mirrored: true, Version: at(1), Fault: holdup.Fault("held"), Kind: progress.FaultRemoval}
	sent := state.FileOf(own.Message(&apiv1.MirrorQuestion{}), &state.Mirror{}, time.Now())
	for _, restored := range []bool{false, true} {
		q := question{Path: "/p/a", Version: at(2), shown: at(2), visible: restored}
		for _, f := range []state.File{own, sent} {
			got := stageOf(&namedFile{File: f}, q)
			if got.Stage != progress.StageNone || (got.Fault.IsZero()) != restored {
				t.Errorf("restored %v: %+v", restored, got)
			}
		}
	}
}

func TestRefusedRemovalDoesNotFailTheValueThatRestoresIt(t *testing.T) {
	t.Parallel()
	f := state.File{Mirrored: true, Version: at(1), Fault: holdup.Fault("rolled back")}
	for _, restored := range []bool{false, true} {
		q := question{Path: "/p/a", Version: at(2), shown: at(2), visible: restored}
		if got := stageOf(&namedFile{File: f}, q); got.Stage != progress.StageNone || (got.Fault.IsZero()) != restored {
			t.Errorf("restored %v: %+v", restored, got)
		}
		if got := stageOf(&namedFile{File: f, Mode: api.ModeTemplate}, q); got.Fault.IsZero() {
			t.Errorf("restored %v: the fault of a template is lost", restored)
		}
		renamed := f
		renamed.Missing = true // the file of the new value is in place, and the journal is about to record it
		if got := stageOf(&namedFile{File: renamed}, q); got.Stage != progress.StageNone || (got.Fault.IsZero()) != restored {
			t.Errorf("restored %v, during the rename: %+v", restored, got)
		}
	}
}

// twin is a report of a mirror with the directory /pod/certs.
func twin(process, journal, volume, boot string) *apiv1.ReportMirrorRequest {
	r := report("/pod/certs", "pull")
	r.Id, r.Mirror.Name, r.Revision, r.State = process, "", state.ReportRevision, &apiv1.MirrorState{Journal: journal, Volume: volume, Boot: boot}
	return r
}

func TestServiceIsKnownByItsJournal(t *testing.T) {
	t.Parallel()
	earlier := report("/pod/certs", "pull")
	earlier.Mirror.Name = ""
	for name, c := range map[string]struct {
		next      *apiv1.ReportMirrorRequest
		continues bool
	}{
		"the same journal":                {twin("2", "a", "new", "boot"), true},
		"a new journal on the same disk":  {twin("2", "c", "disk a", "boot"), true},
		"a new journal after a reboot":    {twin("2", "c", "new", "next boot"), true},
		"an earlier release":              {earlier, true},
		"another container":               {twin("2", "c", "disk c", "boot"), false},
		"one whose disk is not known":     {twin("2", "c", "", "boot"), false},
		"one that has no journal yet":     {twin("2", "", "", "boot"), false},
		"its twin, which has a new start": {twin("2", "b", "disk b", "boot"), false},
		"its twin after a reboot":         {twin("2", "b", "new", "next boot"), false},
	} {
		for _, restarts := range []bool{false, true} {
			file := filepath.Join(t.TempDir(), "services.json")
			s, _ := newServices(nil, file, quiet())
			_, _, _ = s.take(twin("1", "a", "disk a", "boot"))
			if c.next.GetState().GetJournal() == "b" {
				_, _, _ = s.take(twin("0", "b", "disk b", "boot"))
			}
			s.ended("1")
			s.ended("0")
			if restarts {
				s, _ = newServices(nil, file, quiet())
			}
			for _, one := range s.list {
				one.gone = one.gone.Add(-startGrace)
			}
			_, _, _ = s.take(proto.CloneOf(c.next))
			fault := progressOf(s, progress.PathVersion{Path: "/p/a", Version: at(1)}).Fault
			if strings.Contains(fault.String(), "does not run") == c.continues {
				t.Errorf("%s, the agent restarts: %t: the fault is %q", name, restarts, fault)
			}
		}
	}
}

func TestTwinThatSignsOffLeavesTheDeadOneKnown(t *testing.T) {
	t.Parallel()
	s, _ := newServices(gates.New(gates.Options{Log: quiet()}, ""), "", quiet())
	dead, other := twin("1", "a", "disk a", "boot"), twin("2", "b", "disk b", "boot")
	_, _, _ = s.take(dead)
	_, _, _ = s.take(other)
	if a, b := s.list["1"].memoryName(), s.list["2"].memoryName(); a == b {
		t.Errorf("the gates of both are called %q", a)
	}
	s.ended("1")
	other.Ended = true
	_, _, _ = s.take(other)
	if list := statusOf(s); len(list) != 1 || list[0].GetState() != state.Gone {
		t.Errorf("known are %v", list)
	}
}

// Containers of one image or snapshot can have copies of one journal.
func TestTwinsWithCopiesOfAJournalAreTwoMirrors(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "services.json")
	s, _ := newServices(nil, file, quiet())
	reports := func(process, volume string) { _, _, _ = s.take(twin(process, "a", volume, "boot")) }
	expect := func(when string, all, gone int) {
		t.Helper()
		list := statusOf(s)
		known := len(list)
		list = slices.DeleteFunc(list, func(m *apiv1.Mirror) bool { return m.GetState() != state.Gone })
		if known != all || len(list) != gone {
			t.Errorf("%s: %d are known and %d gone, want %d and %d", when, known, len(list), all, gone)
		}
	}
	reports("1", "disk a")
	reports("2", "disk b")
	s.list["1"].seen = s.list["2"].identified.Add(time.Second)
	s.ended("1")
	expect("one has died", 2, 1)
	s, _ = newServices(nil, file, quiet())
	reports("2", "disk b")
	expect("after a restart of the agent", 2, 1)
	reports("3", "disk c")
	expect("it is back on a new volume", 2, 0)
	reports("4", "disk d")
	s.list["2"].seen = s.list["4"].identified.Add(-time.Second)
	s.ended("2")
	expect("an end is noticed after the next start", 2, 0)
}
