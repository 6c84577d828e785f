package mirror

import (
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/sync/trigger"
)

// probedSite is a service that serves the file "a" as it was at its last reload. Its probe fails if that has "500" in it.
type probedSite struct {
	*bench
	reload, served string
}

func newSite(t *testing.T) probedSite {
	s := probedSite{bench: newBench(t)}
	s.served = s.dir + ".served"
	s.reload = "cp '" + s.path("a") + "' '" + s.served + "'"
	s.opt.Probe, s.opt.Hold = shell("! grep 500 '"+s.served+"' && test ! -e '"+s.served+".down'"), 100*time.Millisecond
	s.failFast()
	s.src.write(put("/p/a", "200"))
	return s
}

func (s probedSite) serves(want string) bool {
	got, _ := os.ReadFile(s.served)
	return string(got) == want
}

// reloadByTrigger has a trigger reload the site, long after the hold.
func (s probedSite) reloadByTrigger(command string) {
	s.opt.Triggers = trigger.New(trigger.Options{
		Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: command, Timeout: time.Minute}}, DebounceMin: 300 * time.Millisecond,
	})
}

func TestProbeRollsBackWhatAReloadAccepted(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"trial", "swap", "trigger"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.opt.Trial = shell(s.reload)
			switch how {
			case "swap":
				s.opt.Swap = SwapDirectory
			case "trigger":
				s.opt.Trial = nil
				s.reloadByTrigger(s.reload)
			}
			m := s.run()
			eventually(t, "the site is up", func() bool { return m.Status().State == StateOK && s.serves("200") })
			s.src.write(put("/p/a", "500"))
			eventually(t, "refused", func() bool { return m.Status().State == StateIncomplete })
			p, _ := m.Progress("/p/a")
			if st := m.Status(); !strings.HasSuffix(st.LastError, "the probe failed: run command: exit status 1") || st.LastOutput != "500" || !s.serves("200") || len(p.Due) > 0 {
				t.Errorf("%+v, %+v", st, p)
			}
			s.expectShown("a=200")
			s.src.write(put("/p/a", "204"))
			eventually(t, "the repair", func() bool { return m.Status().State == StateOK && s.serves("204") })
		})
	}
}

func TestProbeDoesNotPassWhatNoCommandLoaded(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.reloadByTrigger(s.reload)
	s.mustOnce()
	s.reloadByTrigger("false")
	s.src.write(put("/p/a", "204"))
	if err := s.once(); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
	s.expect(map[string]string{"a": "200"})
}

// The run with the old files succeeds, so the trigger itself no longer has that output.
func TestRollbackKeepsTheOutputOfTheTriggerThatFailed(t *testing.T) {
	t.Parallel()
	for _, attempts := range []int{0, 1} {
		s := newSite(t)
		command := "! grep 404 '" + s.path("a") + "' && " + s.reload
		s.opt.Triggers = trigger.New(trigger.Options{
			Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: command, Timeout: time.Minute, Attempts: attempts}}, DebounceMin: time.Millisecond,
		})
		m := s.run()
		eventually(t, "the site is up", func() bool { return m.Status().State == StateOK && s.serves("200") })
		s.src.write(put("/p/a", "404"))
		eventually(t, "refused", func() bool { return m.Status().State == StateIncomplete })
		if st := m.Status(); !strings.Contains(st.LastError, "it cannot test the change") || st.LastOutput != "404" {
			t.Errorf("with %d attempts: %+v", attempts, st)
		}
	}
}

func TestHolderOfALockFailsOnlyAfterTheTimeToComeUp(t *testing.T) {
	t.Parallel()
	for timeout, fails := range map[time.Duration]bool{time.Hour: false, 100 * time.Millisecond: true} {
		s := newSite(t)
		s.opt.Trial, s.opt.Timeout = shell(s.reload), timeout
		s.opt.MayRun = func() bool { return true }
		s.src.write(put("/p/a", "500")) // first files are not on trial
		m := s.run()
		eventually(t, "a run of the probe fails", func() bool { return m.Status().ProbeFails != "" })
		if fails {
			eventually(t, "the holder fails", func() bool { return m.LockUse().Fails })
		} else if use := m.LockUse(); use.Fails || !use.Probes {
			t.Errorf("the application is coming up: %+v", use)
		}
	}
}

// The trial of the next change pauses the probe for the files in place.
func TestPauseDoesNotTurnAnEarlyFailureOfAProbeIntoALastingOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.opt.Timeout = 3 * time.Second
		l := s.mirror().newLookout()
		for i, want := range []bool{false, true} {
			l.change(func() { l.report(errors.New("down")) })
			time.Sleep(time.Minute)
			if l.keepsFailing() != want {
				t.Errorf("after %d failed runs, it keeps failing: %t", i+1, !want)
			}
		}
	})
}

func TestChangeIsTriedAgainIfTheProbeFailsWithoutIt(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.opt.Trial = shell(s.reload)
	s.mustOnce()
	if err := os.WriteFile(s.served+".down", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.src.write(put("/p/a", "204"))
	m := s.run()
	eventually(t, "rolled back", func() bool { return strings.Contains(m.Status().LastError, "it is tried again") })
	if err := os.Remove(s.served + ".down"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the change", func() bool { return m.Status().State == StateOK && s.serves("204") })
}

// The hold is an hour, and the process ends during it.
func TestRepairDoesNotWaitForTheProbe(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.opt.Trial = shell(s.reload)
	s.mustOnce()
	s.opt.Hold, s.opt.Timeout = time.Hour, time.Hour
	s.src.write(put("/p/a", "500"))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.mirror().Run(ctx) }()
	eventually(t, "the bad change", func() bool { return s.serves("500") })
	s.src.write(put("/p/a", "204"))
	eventually(t, "the repair", func() bool { return s.serves("204") })
	cancel()
	<-ended

	s.opt.Probe, s.opt.Hold = []string{"false"}, time.Millisecond
	s.failFast()
	if err := s.once(); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
	s.expect(map[string]string{"a": "200"}) // neither change has passed
}

func TestWritesDoNotKeepAProbeFromItsVerdict(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.opt.Trial = shell(s.reload)
	s.mustOnce()
	m, writes := s.mirror(), 0
	m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
		if s.serves("500") { // each run of the probe finds a later change
			writes++
			s.src.write(put("/p/counter", strconv.Itoa(writes)))
		}
		return runPatiently(ctx, c, stdin, env)
	}
	s.src.write(put("/p/a", "500"))
	s.start(m)
	eventually(t, "refused", func() bool { return strings.Contains(m.Status().LastError, "the probe failed") })
}

func TestServiceThatFailsNowAndThenBlamesNoChange(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.opt.Trial = shell(s.reload)
	s.mustOnce()
	turn := "'" + s.served + ".turn'"
	s.opt.Probe = shell("! rm " + turn + " && touch " + turn) // every second run fails
	s.src.write(put("/p/a", "204"))
	m := s.run()
	eventually(t, "another try", func() bool { return strings.Contains(m.Status().LastError, "it is tried again") })
}

// The reload comes after the hold. Its failure with the change must not count for the old files.
func TestProbeWaitsForTheRunAfterAFailedOne(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.reloadByTrigger("! grep typo '" + s.path("a") + "' && " + s.reload)
	m := s.run()
	eventually(t, "the site is up", func() bool { return m.Status().State == StateOK && s.serves("200") })
	s.src.write(put("/p/a", "typo"))
	eventually(t, "refused", func() bool { return m.Status().State == StateIncomplete })
	if why := m.Status().LastError; !strings.HasSuffix(why, "exit status 1") {
		t.Errorf("the change is not blamed: %s", why)
	}
}

// The service may wait for its first files, so a probe would fail and take them away.
func TestInterruptedFirstFilesAreNotProbed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.opt.Trial, s.opt.Probe = shell(s.reload+" && sleep 3600"), []string{"false"}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.mirror().Run(ctx) }()
	eventually(t, "the first command", func() bool { return s.serves("200") })
	cancel()
	<-ended

	runs := s.served + ".runs"
	s.opt.Trial = shell("echo run >>'" + runs + "'")
	m := s.run()
	eventually(t, "the files", func() bool { return m.Status().State == StateOK })
	if got, _ := os.ReadFile(runs); string(got) != "run\n" {
		t.Errorf("the files were taken back in between: %q", got)
	}
	s.expectShown("a=200")
}
