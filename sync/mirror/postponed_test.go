package mirror

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/trigger"
)

// overtakenSite is a site with waves that notes what it loads.
type overtakenSite struct {
	probedSite
	m *Mirror
}

// newOvertakenSite returns one that a trial or a trigger reloads.
func newOvertakenSite(t *testing.T, how string) *overtakenSite {
	s := &overtakenSite{probedSite: newSite(t)}
	s.reload += " && cat '" + s.served + "' >>'" + s.served + ".loads'"
	if how == "trial" {
		s.opt.Trial = shell(s.reload)
	} else {
		s.reloadByTrigger(s.reload)
	}
	s.opt.Waves, s.opt.Timeout = []string{"1", "all"}, time.Hour
	return s
}

func (s *overtakenSite) loaded() string {
	text, _ := os.ReadFile(s.served + ".loads")
	return string(text)
}

func (s *overtakenSite) decide(value string, turn Turn) {
	s.src.write(put("/p/a", value))
	eventually(s.t, "the change waits", func() bool { return len(s.m.Snapshot().Waiting()) > 0 })
	s.m.Decide(Decision{Change: Ruling{About: s.m.Snapshot().Waiting(), Turn: turn}})
}

// startBadValue starts the mirror, and returns when a bad value is on probe.
func (s *overtakenSite) startBadValue() {
	s.m = s.run()
	eventually(s.t, "the site is up", func() bool { return s.m.Status().State == StateOK && s.loaded() == "200" })
	s.decide("500", Turn{Take: true})
	eventually(s.t, "the bad value", func() bool { return s.loaded() == "200500" })
}

// overtake writes 204 while a bad value is on probe.
func (s *overtakenSite) overtake(turn Turn) {
	s.startBadValue()
	s.decide("204", turn)
}

// expectNext waits for what the site loads after the bad value.
func (s *overtakenSite) expectNext(want string) {
	s.t.Helper()
	eventually(s.t, "the next files", func() bool { return s.loaded() != "200500" })
	if got := strings.TrimPrefix(s.loaded(), "200500"); !strings.HasPrefix(got, want) {
		s.t.Errorf("the site has loaded %s, want %s", got, want)
	}
}

func TestOldFilesAreLoadedAfterAnOvertakenProbeOnlyIfNeeded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeout time.Duration
		turn    Turn
		want    string
	}{
		"it gets its turn":          {time.Hour, Turn{Take: true}, "204"},
		"it is stopped":             {time.Hour, Turn{Held: true}, "200"},
		"the site does not come up": {2 * time.Second, Turn{}, "200"},
	} {
		for _, how := range []string{"trial", "trigger"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				s := newOvertakenSite(t, how)
				s.opt.Timeout = c.timeout
				s.overtake(c.turn)
				s.expectNext(c.want)
			})
		}
	}
}

func TestOldBytesThatOvertakeAProbePassOnlyWithTheirOwn(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"trial", "trigger"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := newOvertakenSite(t, how)
			s.startBadValue()
			s.decide("200", Turn{Take: true})
			s.expectNext("200")
			var p Progress
			eventually(t, "a verdict", func() bool {
				p, _ = s.m.Progress("/p/a")
				return p.Verdict.Result == progress.ResultPassed
			})
			if !p.Verdict.Tests.Has(progress.TestProbe) {
				t.Errorf("the value has passed without the probe: %+v", p.Verdict)
			}
		})
	}
}

func TestOvertakenValueGoesBackWithoutTheAgent(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"trial", "trigger"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := newOvertakenSite(t, how)
			s.overtake(Turn{})
			s.src.fail(errors.New("the agent is down"))
			s.expectNext("200")
		})
	}
}

func TestOvertakenValueGoesBackIfItFailsNowAndThen(t *testing.T) {
	t.Parallel()
	s := newOvertakenSite(t, "trial")
	flag := "'" + s.served + ".failed'"
	s.opt.Probe, s.opt.Timeout = shell("! grep 500 '"+s.served+"' || rm "+flag+" || ! touch "+flag), 2*time.Second
	s.overtake(Turn{})
	s.expectNext("200")
}

func TestOvertakenValueIsWatchedForAllOfALongHold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.opt.Hold, s.opt.Timeout = time.Hour, 30*time.Second
		began := time.Now()
		l := s.postponedLookout(func() bool { return time.Since(began) < time.Minute })
		time.Sleep(time.Minute / 2)
		if l.IsDue() {
			t.Error("it would keep a restart lock from the host whose turn it is")
		}
		time.Sleep(time.Minute)
		if !l.keepsFailing() {
			t.Error("the failure is not seen")
		}
	})
}

// The probe may pass while a command is still draining the application. Then the host would give its lock back.
func TestOvertakenProbeWaitsForATriggerThatRuns(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	began, ends := s.served+".began", s.served+".ends"
	s.reloadByTrigger("touch '" + began + "'; until test -e '" + ends + "'; do sleep 0.05; done")
	s.opt.Triggers.Restore("t", 0, []trigger.Change{{Path: "/p/a"}})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = s.opt.Triggers.RunPending(t.Context(), nil) })
	eventually(t, "the trigger runs", func() bool { _, err := os.Stat(began); return err == nil })
	l := s.postponedLookout(func() bool { return true })
	time.Sleep(5 * s.opt.Hold)
	if !l.IsDue() {
		t.Error("the probe has passed during the command")
	}
	must(t, os.WriteFile(ends, nil, 0o600))
	eventually(t, "the probe passes", func() bool { return !l.IsDue() })
}

// postponedLookout runs the lookout of a mirror whose probe has just been overtaken.
func (s probedSite) postponedLookout(isUp func() bool) *lookout {
	l := s.mirror().newLookout()
	l.job.Runner = func(context.Context, trigger.Command, []byte, []string) (r trigger.Result) {
		if !isUp() {
			r.Err = errors.New("down")
		}
		return r
	}
	l.postpone(nil, time.Now())
	l.resume()
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	running.Go(func() { l.run(s.t.Context()) })
	return l
}

// The bad value has taken down what the check asks.
func TestRepairIsNotCheckedAgainstAnOvertakenValue(t *testing.T) {
	t.Parallel()
	for name, inPlace := range map[string]bool{"staged": false, "in place": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newOvertakenSite(t, "trial")
			s.opt.Check, s.opt.CheckInPlace = shell("! grep 500 '"+s.served+"'"), inPlace
			s.overtake(Turn{Take: true})
			eventually(t, "the repair", func() bool { return s.serves("204") || s.m.Status().State == StateIncomplete })
			if st := s.m.Status(); st.State == StateIncomplete || st.LastOutput != "" {
				t.Errorf("the repair was refused: %+v", st)
			}
		})
	}
}
