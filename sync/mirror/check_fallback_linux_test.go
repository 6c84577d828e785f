package mirror

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// viewBench is a running mirror in virtual time, on a host that may lack private views. Its check refuses a live file a with "bad".
type viewBench struct {
	*bench
	m    *Mirror
	stop func()

	mu         sync.Mutex
	hasView    bool
	acceptsAll bool     // the check passes whatever the file has
	outage     bool     // it fails whatever the file has
	runs       []string // "view", or the command and the live file a
}

// withoutViews runs a test on such a host, whose mirror has put "good" into the file a.
func withoutViews(t *testing.T, set func(*Options), test func(*viewBench)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must lie in the past
		b := &viewBench{bench: newBench(t), stop: func() {}}
		b.opt.NoWatch, b.opt.Check = true, []string{"check"}
		set(&b.opt)
		b.src.write(put("/p/a", "good"))
		b.restart()
		b.took(time.Second)
		test(b)
	})
}

func (b *viewBench) restart() {
	b.stop()
	b.m = b.mirror()
	b.m.run = b.command
	b.stop = b.start(b.m)
}

func (b *viewBench) command(_ context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(c.Via) > 0 && !b.hasView {
		return trigger.Result{Exit: sandbox.ExitFailed, Output: []byte(c.Via[1] + "no overlays"), Err: errors.New("exit status 125")}
	}
	if len(c.Via) > 0 {
		b.runs = append(b.runs, "view")
		return trigger.Result{}
	}
	live, _ := os.ReadFile(b.path("a"))
	b.runs = append(b.runs, c.Args[0]+" "+string(live))
	if b.outage || (strings.Contains(string(live), "bad") && !b.acceptsAll) {
		return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
	}
	return trigger.Result{}
}

// took lets time pass, and returns the runs since its last call.
func (b *viewBench) took(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	runs := b.runs
	b.runs = nil
	return runs
}

// expectRuns compares the runs of the next two seconds.
func (b *viewBench) expectRuns(want ...string) {
	b.t.Helper()
	if got := b.took(2 * time.Second); !slices.Equal(got, want) {
		b.t.Errorf("ran %q, want %q", got, want)
	}
}

// expectRefusal requires the verdict that stops the waves.
func (b *viewBench) expectRefusal() {
	b.t.Helper()
	p, _ := b.m.Progress("/p/a")
	if p.Next.Result != progress.ResultRefused || p.Next.Failure != progress.FailureCheck {
		b.t.Errorf("the check has not refused the change: %+v", p)
	}
}

func noSettings(*Options) {}

func TestChangeWithoutAViewIsCheckedInPlace(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		withoutViews(t, func(o *Options) { o.Swap, o.Trial = swap, []string{"load"} }, func(b *viewBench) {
			b.src.write(put("/p/a", "bad"))
			b.expectRuns("check bad", "check good")
			b.expectRefusal()
			if live, _ := os.ReadFile(b.path("a")); string(live) != "good" {
				b.t.Errorf("swap %s: the file has %q", swap, live)
			}
			b.src.write(put("/p/a", "better"))
			b.expectRuns("check better", "load better")
			p, _ := b.m.Progress("/p/a")
			if p.Unchecked || p.Verdict.Result != progress.ResultPassed {
				b.t.Errorf("swap %s: the check does not count: %+v", swap, p)
			}
		})
	}
}

func TestRefusalInPlaceLeavesNoFileOrDirectory(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.src.write(put("/p/a", "bad"), put("/p/new/dir/b", "1"))
		b.took(time.Second / 2)
		b.expect(map[string]string{"a": "good"})
	})
}

func TestRefusedFileIsLiveOnlyOnce(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.src.write(put("/p/a", "bad"))
		b.expectRuns("check bad", "check good")
		for minute := range 5 {
			b.src.write(put("/p/backend", "1").until(time.Now().Add(time.Hour))) // it is no repair
			if minute == 3 {
				b.restart()
			}
			if runs := b.took(time.Minute); slices.Contains(runs, "check bad") {
				b.t.Errorf("minute %d: the refused file was live again: %q", minute, runs)
			}
			b.expectRefusal()
		}
		if why := b.m.Status().LastError; !strings.Contains(why, whyNoRetry) || strings.Contains(why, whyExcused) {
			b.t.Errorf("the status does not say what to do: %s", why)
		}
		b.src.write(put("/p/a", "bad")) // to put it again is to ask for another try
		if runs := b.took(time.Minute); !slices.Contains(runs, "check bad") {
			b.t.Errorf("ran %q", runs)
		}
	})
}

func TestRefusalInPlaceIsRetriedWhenAnOutageEnds(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		setOutage := func(to bool) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.outage = to
		}
		setOutage(true)
		b.src.write(put("/p/a", "better"))
		runs := b.took(5 * time.Minute)
		b.restart()
		runs = append(runs, b.took(5*time.Minute)...)
		if runs[0] != "check better" || slices.Contains(runs[1:], "check better") {
			b.t.Errorf("the refused file was not live once: %q", runs)
		}
		setOutage(false)
		b.took(2 * time.Minute)
		b.expect(map[string]string{"a": "better"})
	})
}

// The check may need the files of another service of the same trial, and the manager waits only seconds for those.
func TestRefusalWithoutAViewIsRetriedSoonerDuringATrial(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.refuseInTrial()
		b.mu.Lock()
		b.acceptsAll = true
		b.mu.Unlock()
		b.took(5 * time.Second)
		if trial, err := StateDir(b.state).Trial(); err != nil || trial.Verdict.Result != progress.ResultPassed {
			b.t.Errorf("the settings have not passed: %+v, %v", trial, err)
		}
		b.expect(map[string]string{"a": "bad"})
	})
}

func TestRefusalWithoutAViewIsHeldAgainAfterATrial(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.refuseInTrial()
		must(b.t, StateDir(b.state).DropSavepoint())
		if runs := b.took(50 * time.Second); len(runs) > 0 {
			b.t.Errorf("the refused file was live again: %q", runs)
		}
	})
}

// refuseInTrial restarts the mirror with its settings on trial, and with a change that the check refuses.
func (b *viewBench) refuseInTrial() {
	b.t.Helper()
	b.stop()
	must(b.t, StateDir(b.state).Save(false))
	b.src.write(put("/p/a", "bad"))
	b.restart()
	b.took(2 * time.Second)
	b.expectRefusal()
}

func TestCheckInPlaceIsRetriedSooner(t *testing.T) {
	t.Parallel()
	withoutViews(t, func(o *Options) { o.CheckInPlace = true }, func(b *viewBench) {
		b.src.write(put("/p/a", "bad"))
		if runs := b.took(time.Minute); len(runs) < 6 {
			b.t.Errorf("the first minute has only the runs %q", runs)
		}
	})
}

func TestNextChangeGetsItsViewAgain(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.mu.Lock()
		b.hasView = true
		b.mu.Unlock()
		b.src.write(put("/p/a", "better"))
		b.expectRuns("view", "view")
	})
}

func TestCheckOfStagedFilesNeedsNoView(t *testing.T) {
	t.Parallel()
	withoutViews(t, func(o *Options) { o.Check = []string{"check", "$SYNCAGENT_STAGED"} }, func(b *viewBench) {
		b.src.write(put("/p/a", "better"))
		b.expectRuns("check good", "check better") // this one never looks there
	})
}

// leaveUnchecked restarts the mirror with the record of 0.7.0 for a check that could not see the files.
func (b *viewBench) leaveUnchecked() {
	b.t.Helper()
	b.stop()
	j := openTestJournal(b.t, b.m.journalPath)
	must(b.t, j.Append(journal.Record{Blind: &journal.Blind{Check: b.m.o.digestCheck(), Why: "no overlays"}}), j.Close())
	b.restart()
	b.took(time.Second)
	if p, _ := b.m.Progress("/p/a"); !p.Unchecked || !strings.Contains(b.m.Status().Unchecked, "no overlays") {
		b.t.Errorf("the files count as tested: %+v, %+v", p, b.m.Status())
	}
}

func TestUncheckedFilesOfAnEarlierReleaseCountAsUntested(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.leaveUnchecked()
		b.opt.CheckInPlace = true
		b.restart()
		b.took(time.Second)
		if why := b.m.Status().Unchecked; why != "" {
			b.t.Errorf("another check does not end it: %s", why)
		}
	})
}

func TestChangesOfUncheckedFilesAreJudged(t *testing.T) {
	t.Parallel()
	withoutViews(t, noSettings, func(b *viewBench) {
		b.leaveUnchecked()
		b.src.write(put("/p/a", "bad"))
		b.expectRuns("check bad", "check good")
		b.expectRefusal()
		b.src.write(put("/p/a", "better"))
		b.expectRuns("check better")
		if p, _ := b.m.Progress("/p/a"); p.Unchecked || p.Verdict.Result != progress.ResultPassed {
			b.t.Errorf("the files still count as untested: %+v", p)
		}
	})
}

func TestDirectoryThatTheCheckNeedsStaysWithoutAView(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/needed/a", "1"), put("/p/other/a", "1"), put("/p/b", "1"))
	b.mustOnce()
	must(t, os.Chmod(b.path("needed"), 0o750))
	b.opt.Check = shell("test -d '" + b.path("needed") + "'")
	b.src.write(del("/p/needed/a"), del("/p/other/a"), put("/p/c", "1"))
	m := b.mirror()
	withoutSandbox(m)
	must(t, m.Once(t.Context()))
	b.expect(map[string]string{"b": "1", "c": "1", "needed/": ""})
	if info, err := os.Stat(b.path("needed")); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("the directory has lost its mode: %v, %v", info, err)
	}
}
