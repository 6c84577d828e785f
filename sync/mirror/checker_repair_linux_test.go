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

	"syncagent/sync/trigger"
)

// daemonBench is a running mirror in virtual time. Its check asks a daemon, so it always judges the live file a.
type daemonBench struct {
	*bench
	m    *Mirror
	stop func()

	mu      sync.Mutex
	refuses []string // the texts that the daemon refuses
	hiccups int      // how often it refuses the text "better" nonetheless
	runs    []string // the commands, each with the live file
}

// withDaemon runs a test on such a mirror, which has put "old" into the file a.
func withDaemon(t *testing.T, set func(*bench), test func(*daemonBench)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must lie in the past
		b := &daemonBench{bench: newBench(t), stop: func() {}, refuses: []string{"bad"}}
		b.opt.NoWatch, b.opt.Check, b.opt.Trial = true, []string{"check"}, []string{"load"}
		set(b.bench)
		b.src.write(put("/p/a", "old"))
		b.restart()
		b.took(time.Second)
		test(b)
	})
}

func (b *daemonBench) restart() {
	b.stop()
	b.m = b.mirror()
	b.m.run = b.command
	b.stop = b.start(b.m)
}

func (b *daemonBench) command(_ context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
	b.mu.Lock()
	defer b.mu.Unlock()
	live, _ := os.ReadFile(b.path("a"))
	b.runs = append(b.runs, c.Args[0]+" "+string(live))
	hiccup := b.hiccups > 0 && string(live) == "better"
	if hiccup {
		b.hiccups--
	}
	if hiccup || (c.Args[0] == "check" && slices.Contains(b.refuses, string(live))) {
		return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
	}
	return trigger.Result{}
}

func (b *daemonBench) refuse(texts ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuses = texts
}

// took lets time pass, and returns the runs since its last call.
func (b *daemonBench) took(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	runs := b.runs
	b.runs = nil
	return runs
}

// besidesOld returns the runs of ten minutes, apart from the checks of the old file.
func (b *daemonBench) besidesOld() string {
	return strings.Join(slices.DeleteFunc(b.took(10*time.Minute), func(run string) bool { return run == "check old" }), ", ")
}

func TestChangeRepairsLiveFilesThatFailTheCheck(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		withDaemon(t, func(b *bench) { b.opt.Swap = swap }, func(b *daemonBench) {
			b.refuse("old")
			b.src.write(put("/p/a", "better"))
			if runs := b.besidesOld(); runs != "check better, load better" || b.m.Status().State != StateOK {
				t.Errorf("swap %s: ran %q: %+v", swap, runs, b.m.Status())
			}
		})
	}
}

func TestEachVersionGetsOneChanceToRepairTheLiveFiles(t *testing.T) {
	t.Parallel()
	withDaemon(t, func(*bench) {}, func(b *daemonBench) {
		b.refuse("old", "bad")
		for range 2 {
			b.src.write(put("/p/a", "bad"))
			if runs := b.besidesOld(); runs != "check bad" {
				t.Errorf("a new version: ran %q", runs)
			}
			b.restart()
			if runs := b.besidesOld(); runs != "" {
				t.Errorf("after a restart: ran %q", runs)
			}
		}
	})
}

func TestChangeThatFailedInAnOutageOfTheDaemonIsRetried(t *testing.T) {
	t.Parallel()
	withDaemon(t, func(*bench) {}, func(b *daemonBench) {
		b.refuse("old", "better")
		b.src.write(put("/p/a", "better"))
		b.took(time.Minute)
		b.refuse()
		if runs := b.besidesOld(); runs != "check better, load better" {
			t.Errorf("ran %q", runs)
		}
	})
}

func TestSomeChecksNeverGetARefusedChangeInPlace(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*bench){
		"restart lock":       (*bench).withLock,
		"names the variable": func(b *bench) { b.opt.Check = []string{"check", "$SYNCAGENT_STAGED"} },
	} {
		withDaemon(t, set, func(b *daemonBench) {
			b.refuse("old")
			b.src.write(put("/p/a", "better"))
			if runs := b.besidesOld(); runs != "" {
				t.Errorf("%s: ran %q", name, runs)
			}
		})
	}
}

func TestOneFailureInTheSecondRunStopsNoGoodChange(t *testing.T) {
	t.Parallel()
	withDaemon(t, func(*bench) {}, func(b *daemonBench) {
		b.mu.Lock()
		b.hiccups = 1
		b.mu.Unlock()
		b.src.write(put("/p/a", "better"))
		if runs := b.besidesOld(); runs != "check better, check better, load better" {
			t.Errorf("ran %q", runs)
		}
	})
}
