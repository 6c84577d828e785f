package mirrorset

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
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
		set, err := New(&config.Config{DataDir: c.DataDir}, Options{Store: mirrortest.ShownBy(mirrortest.LoneStore(t)), CatchUp: NewCatchUp(), Alarms: alarm.New(quiet()), Log: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		set.disk.LookUp = func(path string) {
			if strings.Contains(path, "/nfs/") {
				<-answers
			}
		}
		if err := set.Replace(&c); err != nil {
			t.Fatal(err)
		}
		for _, one := range set.last().list {
			found := alarmsOf([]state.Mirror{one.State()}, nil, time.Now())
			if healthy := one.title == "local"; one.Runs() != healthy || (found[alarmcode.MirrorStalled][one.title].Message == "") != healthy {
				t.Errorf("%s runs: %t, with the alarms %v", one.title, one.Runs(), found)
			}
		}
		set.now, set.next = set.next, nil
		close(answers)
		synctest.Wait()
		set.Retry()
		for _, one := range set.last().list {
			if !one.Runs() {
				t.Errorf("the mount answers, but %s is %+v", one.title, one.State().Status)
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
		set := &Set{o: Options{Store: mirrortest.ShownBy(mirrortest.LoneStore(t)), Log: quiet()}, waves: &gates.Host{}, config: &c}
		set.disk.LookUp = func(path string) {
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
		found := alarmsOf([]state.Mirror{one.State()}, nil, time.Now())
		hasCommands := one.Waves().Tests&state.TestsCommand != 0
		if !one.Runs() || !hasCommands || !strings.Contains(found[alarmcode.TriggerFiles]["/p"].Message, stall.ErrHangs.Error()) {
			t.Errorf("it runs: %t, and owes no commands: %t, with the alarms %v", one.Runs(), !hasCommands, found)
		}
		close(answers)
		synctest.Wait()
		set.Retry()
		if one := set.last().list[0]; one.triggerErr != "" || len(one.State().Triggers) != 1 {
			t.Errorf("the mount answers, but the triggers are %v: %s", one.State().Triggers, one.triggerErr)
		}
	})
}
