package mirrors

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/config"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

func TestOnlyMirrorsOnAHungMountWaitForIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		top, c, answers := t.TempDir(), config.Default(), make(chan struct{})
		c.DataDir = filepath.Join(top, "data")
		for _, dir := range []string{"nfs/a", "local", "above"} {
			m := spec.NewMirror()
			m.Name, m.Prefix, m.Dir = dir, "/p", filepath.Join(top, dir)
			m.Include = []string{"*"} // so it is a directory, whatever the store has
			c.Mirrors = append(c.Mirrors, m)
		}
		c.Templates = []config.TemplateConfig{{Name: "template", Source: "/t", FromStore: true, Destination: filepath.Join(top, "above/nfs/t")}}
		set, err := NewSet(&config.Config{DataDir: c.DataDir}, Options{Store: shownBy(loneStore(t)), Alarms: alarm.New(quiet()), Log: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		set.disk.lookUp = func(path string) {
			if strings.Contains(path, "/nfs/") {
				<-answers
			}
		}
		if err := set.Replace(&c); err != nil {
			t.Fatal(err)
		}
		for _, one := range set.last().list {
			found := alarmsOf([]state{one.state()}, nil, time.Now())
			if healthy := one.title == "local"; one.runs() != healthy || (found[alarmcode.MirrorStalled][one.title].Message == "") != healthy {
				t.Errorf("%s runs: %t, with the alarms %v", one.title, one.runs(), found)
			}
		}
		set.now, set.next = set.next, nil
		close(answers)
		synctest.Wait()
		set.Retry()
		for _, one := range set.last().list {
			if !one.runs() {
				t.Errorf("the mount answers, but %s is %+v", one.title, one.Status())
			}
		}
	})
}

func TestFilesDoNotWaitForTriggersOnAHungMount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		top, c, m, answers := t.TempDir(), config.Default(), spec.NewMirror(), make(chan struct{})
		m.Prefix, m.Dir, m.TriggersDir = "/p", filepath.Join(top, "local"), filepath.Join(top, "nfs")
		m.Include = []string{"*"} // so it is a directory, whatever the store has
		c.DataDir, c.Mirrors = filepath.Join(top, "data"), []config.MirrorConfig{m}
		if err := errors.Join(os.Mkdir(m.TriggersDir, 0o700),
			os.WriteFile(filepath.Join(m.TriggersDir, "t"), []byte(`{"path": "/p", "command": "true"}`), 0o600)); err != nil {
			t.Fatal(err)
		}
		set := &Set{o: Options{Store: shownBy(loneStore(t)), Log: quiet()}, waves: &waves{}, config: &c}
		set.disk.lookUp = func(path string) {
			if path == m.TriggersDir {
				<-answers
			}
		}
		var err error
		set.now, err = set.build(&c)
		if err != nil {
			t.Fatal(err)
		}
		one := set.now.list[0]
		found := alarmsOf([]state{one.state()}, nil, time.Now())
		if !one.runs() || one.triggers.Empty() || !strings.Contains(found[alarmcode.TriggerFiles]["/p"].Message, stall.ErrHangs.Error()) {
			t.Errorf("it runs: %t, and owes no commands: %t, with the alarms %v", one.runs(), one.triggers.Empty(), found)
		}
		close(answers)
		synctest.Wait()
		set.Retry()
		if one := set.last().list[0]; one.triggerErr != "" || len(one.triggers.Status()) != 1 {
			t.Errorf("the mount answers, but the triggers are %v: %s", one.triggers.Status(), one.triggerErr)
		}
	})
}

func TestAStopLeavesAHungMirrorBehind(t *testing.T) {
	t.Parallel()
	const hang = 3 * stall.Limit
	for dirHangs, within := range map[bool]time.Duration{true: 5 * time.Second, false: stall.Limit + 5*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m, err := New(&config.MirrorConfig{Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}, slowSource{hang},
				Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			disk := paths{lookUp: func(string) {
				if dirHangs {
					time.Sleep(hang)
				}
			}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			start := time.Now()
			if err := m.runInAgent(ctx, &disk, nil); err != nil || time.Since(start) > within {
				t.Errorf("the directory hangs: %t; the stop took %s: %v", dirHangs, time.Since(start), err)
			}
			time.Sleep(20 * hang) // until the mirror has ended
		})
	}
}

// The successor finds the journal locked. It must not blame another process for that.
func TestSuccessorOfAHungMirrorIsStalled(t *testing.T) {
	t.Parallel()
	const hang = 3 * stall.Limit
	synctest.Test(t, func(t *testing.T) {
		settings, setup := config.MirrorConfig{Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}, Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour}
		old, err := New(&settings, slowSource{hang}, setup)
		next, err2 := New(&settings, slowSource{}, setup)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		disk := paths{lookUp: func(string) {}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := old.runUnlessHung(ctx, &disk); err != nil {
			t.Fatal(err)
		}
		running, stop := context.WithCancel(t.Context())
		var ends sync.WaitGroup
		defer ends.Wait()
		defer stop()
		ends.Go(func() { _ = next.runUnlessHung(running, &disk) })
		time.Sleep(10 * time.Second)
		if s := next.Status(); s.Cause != alarmcode.CauseStalled {
			t.Errorf("while the old one hangs: %+v", s)
		}
		time.Sleep(20 * hang)
		if s := next.Status(); s.State != mirror.StateOK {
			t.Errorf("after it has ended: %+v", s)
		}
	})
}
