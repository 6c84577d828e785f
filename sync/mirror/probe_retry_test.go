package mirror

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/trigger"
)

// slowApp is an application that on_change restarts, behind a mirror with the default hold and timeout. It runs in simulated time.
type slowApp struct {
	*bench
	m    *Mirror
	stop func()

	mu       sync.Mutex
	starts   time.Duration // how long it needs to come up
	up       time.Time
	outage   bool     // it is down, unless it has loaded "cure"
	loaded   []string // the file "a" at each restart
	flickers bool     // every second probe fails
	probes   int
}

func withSlowApp(t *testing.T, starts time.Duration, test func(*testing.T, *slowApp)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		a := &slowApp{bench: newBench(t)}
		a.opt.Trial, a.opt.Probe = []string{"restart"}, []string{"probe"}
		a.opt.NoWatch = true
		a.src.write(put("/p/a", "old"))
		a.boot()
		defer func() { a.stop() }()
		time.Sleep(time.Minute)
		a.set(func() { a.starts, a.loaded = starts, nil })
		test(t, a)
	})
}

func (a *slowApp) boot() {
	a.m = a.mirror()
	a.m.run = a.command
	a.stop = a.start(a.m)
}

func (a *slowApp) set(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

func (a *slowApp) command(_ context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
	a.mu.Lock()
	defer a.mu.Unlock()
	text, _ := os.ReadFile(a.path("a"))
	if c.Args[0] == "restart" {
		a.up, a.loaded = time.Now().Add(a.starts), append(a.loaded, string(text))
		return trigger.Result{}
	}
	a.probes++
	down := time.Now().Before(a.up) || string(text) == "bad" || (a.outage && string(text) != "cure")
	if down || (a.flickers && a.probes%2 == 0) {
		return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
	}
	return trigger.Result{}
}

// after lets time pass, and requires what the application has loaded by then.
func (a *slowApp) after(d time.Duration, want ...string) {
	a.t.Helper()
	time.Sleep(d)
	var got []string
	a.set(func() { got = slices.Clone(a.loaded) })
	if !slices.Equal(got, want) {
		a.t.Fatalf("it has loaded %q, want %q: %+v", got, want, a.m.Status())
	}
}

func (a *slowApp) says(words string) {
	a.t.Helper()
	if s := a.m.Status(); !strings.Contains(string(s.State)+" "+s.LastError, words) {
		a.t.Errorf("the status lacks %q: %+v", words, s)
	}
}

func TestSlowApplicationIsRestartedOnceForAGoodChange(t *testing.T) {
	withSlowApp(t, 25*time.Second, func(_ *testing.T, a *slowApp) {
		a.src.write(put("/p/a", "new"))
		a.after(40*time.Second, "new")
		a.says(string(StateOK))
		a.src.write(put("/p/a", "bad"))
		a.after(10*time.Minute, "new", "bad", "new")
	})
}

func TestSlowApplicationPassesATrialOfSettings(t *testing.T) {
	withSlowApp(t, 25*time.Second, func(t *testing.T, a *slowApp) {
		a.stop()
		must(t, StateDir(a.state).Save(true))
		a.boot()
		a.after(40*time.Second, "old")
		if tried, err := StateDir(a.state).Trial(); err != nil || tried.Verdict.Result != progress.ResultPassed {
			t.Errorf("%+v, %v", tried, err)
		}
	})
}

func TestFailedProbeOfAStepEndsATrialOfSettings(t *testing.T) {
	withSlowApp(t, 0, func(t *testing.T, a *slowApp) {
		a.stop()
		must(t, StateDir(a.state).Save(false))
		a.src.write(put("/p/a", "bad"))
		a.boot()
		a.after(time.Minute, "bad", "old")
		if tried, err := StateDir(a.state).Trial(); err != nil || tried.Verdict.Result != progress.ResultRefused || !tried.Final {
			t.Errorf("%+v, %v", tried, err)
		}
	})
}

func TestNewCommandRunsOnceForTheFilesOfARollback(t *testing.T) {
	withSlowApp(t, 0, func(t *testing.T, a *slowApp) {
		a.src.write(put("/p/a", "bad"))
		a.after(time.Minute, "bad", "old")
		a.stop()
		must(t, StateDir(a.state).Save(true))
		a.opt.Trial = []string{"restart", "--new"} // so the change gets another try
		a.boot()
		a.after(2*time.Minute, "bad", "old", "bad", "old")
		if tried, err := StateDir(a.state).Trial(); err != nil || tried.Verdict.Result != progress.ResultPassed {
			t.Errorf("%+v, %v", tried, err)
		}
	})
}

// A service that was removed and comes back finds its file changed, and takes that for a local edit.
func TestNewCommandRunsOnceForARevertedEdit(t *testing.T) {
	withSlowApp(t, 0, func(t *testing.T, a *slowApp) {
		a.stop()
		a.write("a", "edited")
		must(t, StateDir(a.state).Save(true))
		a.boot()
		a.after(2*time.Minute, "old")
		if tried, err := StateDir(a.state).Trial(); err != nil || tried.Verdict.Result != progress.ResultPassed {
			t.Errorf("%+v, %v", tried, err)
		}
	})
}

func TestApplicationThatOutlastsTheTimeoutGetsTwoTries(t *testing.T) {
	withSlowApp(t, 45*time.Second, func(_ *testing.T, a *slowApp) {
		a.src.write(put("/p/a", "new"))
		a.after(70*time.Second, "new", "old")
		a.says("raise `timeout`")
		a.after(20*time.Minute, "new", "old", "new", "old")
		a.says("raise `timeout`" + whyNoRetry)

		a.stop()
		a.opt.Timeout = time.Minute
		a.boot()
		a.src.write(put("/p/a", "new"))
		a.after(time.Minute, "new", "old", "new", "old", "new")
		a.says(string(StateOK))
	})
}

func TestRetryWaitsUntilTheOldFilesPassTheProbe(t *testing.T) {
	withSlowApp(t, 0, func(_ *testing.T, a *slowApp) {
		a.set(func() { a.outage = true })
		a.src.write(put("/p/a", "new"))
		a.after(5*time.Minute, "new", "old")
		a.set(func() { a.outage, a.flickers = false, true })
		a.after(5*time.Minute, "new", "old")
		a.set(func() { a.outage, a.flickers = true, false })
		a.stop()
		a.boot()
		a.after(5*time.Minute, "new", "old")
		a.set(func() { a.flickers, a.outage = true, false })
		a.after(5*time.Minute, "new", "old")
		a.set(func() { a.flickers = false })
		a.after(35*time.Second, "new", "old", "new")
		a.says(string(StateOK))
	})
}

// kill stops the mirror, and leaves its state as it was before the stop.
func (a *slowApp) kill() {
	before := map[string][]byte{}
	names, _ := filepath.Glob(filepath.Join(a.state, "*"))
	for _, name := range names {
		if text, err := os.ReadFile(name); err == nil {
			before[name] = text
		}
	}
	a.stop()
	names, _ = filepath.Glob(filepath.Join(a.state, "*"))
	for _, name := range names {
		if info, err := os.Stat(name); err == nil && !info.IsDir() && before[name] == nil {
			must(a.t, os.Remove(name))
		}
	}
	for name, text := range before {
		must(a.t, os.WriteFile(name, text, 0o600))
	}
}

func TestProbeOfTheOldFilesOutlastsTheMirror(t *testing.T) {
	for name, end := range map[string]func(*slowApp){"killed": (*slowApp).kill, "stopped": func(a *slowApp) { a.stop() }} {
		t.Run(name+" after a bad change", func(t *testing.T) {
			withSlowApp(t, 20*time.Second, func(_ *testing.T, a *slowApp) {
				a.src.write(put("/p/a", "bad"))
				a.after(35*time.Second, "bad", "old")
				end(a)
				a.boot()
				a.after(5*time.Minute, "bad", "old")
				a.set(func() { a.outage = true }) // a later outage does not excuse it
				a.stop()
				a.boot()
				a.after(5*time.Minute, "bad", "old")
				a.set(func() { a.outage = false })
				a.after(5*time.Minute, "bad", "old")
			})
		})
		t.Run(name+" during the probe of a bad change", func(t *testing.T) {
			withSlowApp(t, 20*time.Second, func(_ *testing.T, a *slowApp) {
				a.src.write(put("/p/a", "bad"))
				a.after(5*time.Second, "bad")
				end(a)
				a.boot()
				a.after(5*time.Minute, "bad", "bad", "old")
			})
		})
		t.Run(name+" during the probe in an outage", func(t *testing.T) {
			withSlowApp(t, 0, func(_ *testing.T, a *slowApp) {
				a.set(func() { a.outage = true })
				a.src.write(put("/p/a", "new"))
				a.after(5*time.Second, "new")
				end(a)
				a.boot()
				a.after(5*time.Minute, "new", "new", "old")
				a.set(func() { a.outage = false })
				a.after(time.Minute, "new", "new", "old", "new")
				a.says(string(StateOK))
			})
		})
		t.Run(name+" in an outage", func(t *testing.T) {
			withSlowApp(t, 0, func(_ *testing.T, a *slowApp) {
				a.set(func() { a.outage = true })
				a.src.write(put("/p/a", "new"))
				a.after(35*time.Second, "new", "old")
				end(a)
				a.boot()
				a.after(5*time.Minute, "new", "old")
				a.set(func() { a.outage = false })
				a.after(time.Minute, "new", "old", "new")
				a.says(string(StateOK))
			})
		})
	}
}

func TestNewValueRevivesAnApplication(t *testing.T) {
	withSlowApp(t, 0, func(_ *testing.T, a *slowApp) {
		a.set(func() { a.outage = true })
		a.src.write(put("/p/a", "new"))
		a.after(5*time.Minute, "new", "old")
		a.src.write(put("/p/a", "cure"))
		a.after(15*time.Second, "new", "old", "cure")
		a.says(string(StateOK))
	})
}

func TestBackendIsRetriedWhileItsApplicationIsDown(t *testing.T) {
	withSlowApp(t, 0, func(t *testing.T, a *slowApp) {
		a.set(func() { a.outage = true })
		a.src.write(backend("one", "1"))
		time.Sleep(5 * time.Minute)
		a.set(func() {
			if len(a.loaded) <= 4 {
				t.Errorf("it has loaded %q", a.loaded)
			}
		})
	})
}

func TestLockStaysWithAnApplicationThatARollbackLeavesDown(t *testing.T) {
	withSlowApp(t, 0, func(t *testing.T, a *slowApp) {
		a.stop()
		a.opt.MayRun = func() bool { return true }
		a.boot()
		a.set(func() { a.outage = true })
		a.src.write(put("/p/a", "new"))
		for _, wait := range []time.Duration{62 * time.Second, time.Hour} {
			a.after(wait, "new", "old")
			if use := a.m.LockUse(); !use.Fails || !use.Probes {
				t.Errorf("after %s: %+v", wait, use)
			}
		}
	})
}
