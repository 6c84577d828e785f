package mirror

import (
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

// askDaemon returns a check that asks a daemon about the live file a. Its pipes lie in the mirror's directory.
func (b *bench) askDaemon() string {
	open := func(name string) *os.File {
		must(b.t, unix.Mkfifo(b.path(name), 0o600))
		f, err := os.OpenFile(b.path(name), os.O_RDWR, 0)
		must(b.t, err)
		return f
	}
	question, answer := open("question"), open("answer")
	var daemon sync.WaitGroup
	daemon.Go(func() {
		for {
			if _, err := question.Read(make([]byte, 1)); err != nil {
				return
			}
			live, _ := os.ReadFile(b.path("a"))
			_, _ = answer.Write(append(live, '\n')) // after an error the check times out
		}
	})
	b.t.Cleanup(func() {
		must(b.t, question.Close(), answer.Close())
		daemon.Wait()
	})
	return `echo > question && read live < answer && [ "$live" != bad ]`
}

func TestCheckThatAsksADaemonJudgesTheNewFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		swap Swap
		wrap func(string) string
	}{
		"plain":                 {wrap: func(ask string) string { return ask }},
		"swap":                  {wrap: func(ask string) string { return ask }, swap: SwapDirectory},
		"it reads the file":     {wrap: func(ask string) string { return "cat a && " + ask }},
		"it names the variable": {wrap: func(ask string) string { return ask + " # not $SYNCAGENT_STAGED" }},
		"like make":             {wrap: likeMake},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, "true")
			b.opt.Swap = c.swap
			b.opt.Check = shell(`cd "$(printenv SYNCAGENT_"DIR")" && ` + c.wrap(b.askDaemon()))
			load := "cd '" + b.dir + "' && (cat a; echo) >> ../loaded"
			for _, text := range []string{"better", "bad", "repaired"} {
				b.opt.Triggers = trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: load, Timeout: time.Minute}}})
				b.src.write(put("/p/a", text))
				err := b.once()
				live, _ := os.ReadFile(b.path("a"))
				if errors.Is(err, ErrIncomplete) != (text == "bad") || string(live) == "bad" {
					t.Errorf("%s: the file has %q: %v", text, live, err)
				}
			}
			if loaded, _ := os.ReadFile(b.path("../loaded")); string(loaded) != "better\nrepaired\n" {
				t.Errorf("loaded %q", loaded)
			}
			left, _ := os.ReadDir(b.dir)
			generations := 0
			for _, e := range left {
				if layout.IsGeneration(e.Name()) {
					generations++
				}
			}
			if generations > 1 {
				t.Errorf("an old generation is left: %v", left)
			}
		})
	}
}

func TestCheckThatUsesTheVariableRunsOnce(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{stagedUnnamed, `"$SYNCAGENT_STAGED"`} {
		b := checkedBench(t, "cat "+dir+"/a >> ../seen")
		b.src.write(put("/p/a", "2"))
		b.mustOnce()
		if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != "2" {
			t.Errorf("%s: the check saw %q", dir, seen)
		}
	}
}

// A socket cannot be reached through an overlay, which gives it another inode.
func TestViewHasTheSocketsOfTheDirectory(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "stat -f -c %T run/s >> ../seen")
	must(t, os.Mkdir(b.path("run"), 0o755), unix.Mknod(b.path("run/s"), unix.S_IFSOCK|0o600, 0))
	b.src.write(put("/p/a", "2"))
	b.mustOnceInView()
	var disk unix.Statfs_t
	must(t, unix.Statfs(b.dir, &disk))
	if seen, _ := os.ReadFile(b.path("../seen")); strings.Contains(string(seen), "overlay") && disk.Type != unix.OVERLAYFS_SUPER_MAGIC {
		t.Errorf("the socket lies on %q", seen)
	}
}
