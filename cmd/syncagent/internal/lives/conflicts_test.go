package lives

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

// writers are two hosts that mirror /app in mode both, with conflict copies.
type writers struct {
	*sites
	ann, bob *host
}

func withWriters(t *testing.T, test func(*writers)) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, err := os.MkdirTemp("", "both") // the name of a test is too long for a socket
		must(t, err)
		w := &writers{sites: &sites{fleet: &fleet{t: t, dir: dir, network: wire.New(2, time.Millisecond, 1)}}}
		t.Cleanup(func() {
			w.stopAll()
			w.network.Close()
			time.Sleep(time.Minute) // a bubble must outlive its goroutines
			must(t, os.RemoveAll(dir))
		})
		const mirror = "mirrors: [{prefix: /app, dir: out, mode: both, conflict_copy: true, exclude: [excluded]}]\n"
		w.ann, w.bob = w.newHost("ann"), w.newHost("bob")
		w.ann.run("init", "--fleet", filepath.Join(dir, "fleet"), "--peer", w.ann.hostPort())
		w.install(w.ann, mirror)
		w.until(func() string { return w.ann.try("put", "/app/file", "first").stderr })
		w.install(w.bob, mirror)
		w.awaitFile("first", w.bob)
		test(w)
	})
}

// do runs commands, a moment after those before.
func (w *writers) do(h *host, commands ...string) {
	for _, line := range commands {
		time.Sleep(10 * time.Millisecond)
		h.run(strings.Fields(line)...)
	}
}

// meet ends a cut, and returns the lines in which both hosts report conflicts half a minute later.
func (w *writers) meet() string {
	w.bob.run("peers", "resume")
	w.agree(w.ann, w.bob)
	time.Sleep(30 * time.Second)
	status := w.ann.run("status").stdout + "\n" + w.bob.run("status").stdout
	if strings.Contains(status, "ALARM") {
		w.t.Error(status)
	}
	return strings.Join(regexp.MustCompile(`conflict at.*\n.*`).FindAllString(status, -1), "\n")
}

func (w *writers) copies(h *host) []string {
	names, _ := filepath.Glob(filepath.Join(h.dir, "out", "*.conflict-*"))
	return names
}

// wantCopy checks that both hosts have one copy, with this text, and returns that of ann.
func (w *writers) wantCopy(text string) string {
	w.t.Helper()
	for _, h := range w.hosts {
		if len(w.copies(h)) != 1 {
			w.t.Fatalf("%s has the copies %q, want one\n%s", h.name, w.copies(h), w.bob.run("status").stdout)
		}
		if got, _ := os.ReadFile(w.copies(h)[0]); string(got) != text {
			w.t.Errorf("the copy on %s has %.20q, want %.20q", h.name, got, text)
		}
	}
	return w.copies(w.ann)[0]
}

func (w *writers) switchOff(d time.Duration) {
	w.stopAll()
	time.Sleep(d)
	w.ann.start()
	w.bob.start()
}

func TestChmodThatLosesIsReportedAndSurvives(t *testing.T) {
	withWriters(t, func(w *writers) {
		w.do(w.ann, "put /app/closed 0")
		w.agree(w.ann, w.bob)
		w.bob.run("peers", "pause")
		w.do(w.ann, "put /app/file first --mode 0640", "put /app/closed 0 --mode 0640")
		w.do(w.bob, "put /app/file second", "put /app/closed 1 --mode 0600")
		reports := w.meet()
		if !regexp.MustCompile(`^conflict at /app/file: .*\n.*chmod o-r.*$`).MatchString(reports) {
			w.t.Errorf("the reports are\n%s", reports)
		}
		for _, h := range w.hosts {
			w.until(func() string {
				info, err := os.Stat(filepath.Join(h.dir, "out", "file"))
				if err != nil || info.Mode() != 0o640 {
					return "the file of " + h.name + " is not private"
				}
				return ""
			})
		}
		w.awaitFile("second", w.ann, w.bob)
	})
}

func TestConflictsOfEachKind(t *testing.T) {
	withWriters(t, func(w *writers) {
		w.do(w.ann, "put /app/key 0", "put /app/back 0", "put /app/gone 0", "put /app/renewed 0 --ttl 1h", "put /app/seen 0")
		w.agree(w.ann, w.bob)
		w.bob.run("peers", "pause")
		w.do(w.ann, "put /app/file draft", "put /app/file a --mode 0600", "put /app/key a", "rm /app/back", "rm /app/gone", "put /app/same 1",
			"put /app/renewed 0 --ttl 2h", "put /app/expired a --ttl 1s", "put /app/excluded a", "put /outside a")
		time.Sleep(2 * time.Second)
		w.do(w.bob, "put /app/file b --mode 0644 --ttl 10m", "rm /app/key", "put /app/back b", "rm /app/gone", "put /app/same 1",
			"put /app/renewed b", "put /app/expired b", "put /app/excluded b", "put /outside b", "put /app/seen b")
		reports := w.meet()
		found := regexp.MustCompile(`^conflict at /app/key: an edit on ann\S* lost to a removal on bob.*\n.* kept for 30 days in (\S+)
conflict at /app/file: an edit on ann\S* lost to an edit on bob.*\n.* /app/file.conflict-ann.*
conflict at /app/back: a removal on ann\S* lost to an edit on bob.*\n.*$`).FindStringSubmatch(reports)
		if found == nil {
			w.t.Fatalf("the reports are\n%s", reports)
		}
		if kept, err := os.ReadFile(found[1]); string(kept) != "a" {
			w.t.Errorf("the kept file has %q: %v", kept, err)
		}
		if info, err := os.Stat(w.wantCopy("a")); err != nil || info.Mode() != 0o600 {
			w.t.Errorf("the copy of a private edit is not private: %v, %v", info, err)
		}
		w.switchOff(time.Hour)
		if again := w.meet(); again != reports || len(w.copies(w.ann)) > 0 {
			w.t.Errorf("after a restart and the winner's expiry: the copies %q, and the reports\n%s", w.copies(w.ann), again)
		}
	})
}

func TestConflictReportLeadsToTheFileAsItWas(t *testing.T) {
	withWriters(t, func(w *writers) {
		w.do(w.ann, "put /app/stays 0", "put /app/key 0")
		w.agree(w.ann, w.bob)
		w.bob.run("peers", "pause")
		w.do(w.ann, "put /app/file a", "put /app/key a --mode 0640")
		w.do(w.bob, "rm /app/file", "rm /app/key")
		reports := w.meet()
		for name, mode := range map[string]os.FileMode{"file": 0o644, "key": 0o640} {
			found := regexp.MustCompile("`syncagent (restore /app/" + name + " .*)`.* 30 days in (.*)").FindStringSubmatch(reports)
			if found == nil {
				w.t.Fatalf("the reports are\n%s", reports)
			}
			w.do(w.bob, found[1])
			time.Sleep(time.Minute)
			for _, file := range []string{found[2], filepath.Join(w.ann.dir, "out", name)} {
				if info, err := os.Stat(file); err != nil || info.Mode() != mode {
					w.t.Errorf("%s lacks the mode %v: %v, %v", file, mode, info, err)
				}
			}
		}
		if status := w.bob.run("status").stdout; strings.Contains(status, "there before") {
			w.t.Errorf("lost edits are taken for replaced files:\n%s", status)
		}
	})
}

func TestConflictCopyOfATemporaryValueExpires(t *testing.T) {
	withWriters(t, func(w *writers) {
		w.bob.run("peers", "pause")
		w.do(w.ann, "put /app/file grant --ttl 30m")
		w.do(w.bob, "put /app/file b")
		w.meet()
		w.wantCopy("grant")
		w.switchOff(time.Hour)
		w.meet()
		if copies := append(w.copies(w.ann), w.copies(w.bob)...); len(copies) > 0 {
			w.t.Errorf("after the loser's expiry, the copies are %q", copies)
		}
	})
}

func TestConflictAfterACutOfEightDaysIsReportedForSeven(t *testing.T) {
	for name, text := range map[string]string{"small": "a", "large": strings.Repeat("a", 300<<10)} {
		t.Run(name, func(t *testing.T) {
			withWriters(t, func(w *writers) {
				w.bob.run("peers", "pause")
				w.do(w.ann, "put /app/file @"+w.publicFile("text", text))
				w.ann.stop()
				w.do(w.bob, "put /app/file b")
				w.switchOff(8 * 24 * time.Hour)
				if w.meet() == "" {
					w.t.Error("nothing is reported")
				}
				w.switchOff(7 * 24 * time.Hour)
				if reports := w.meet(); reports != "" {
					w.t.Errorf("a week later: %s", reports)
				}
				w.wantCopy(text)
			})
		})
	}
}

// snapshot returns a function that takes the store of a host back to this moment. The host is stopped after both.
func (w *writers) snapshot(h *host) (restore func()) {
	store, saved := filepath.Join(h.dir, "data", "store"), filepath.Join(w.dir, "snapshot")
	h.stop()
	must(w.t, os.CopyFS(saved, os.DirFS(store)))
	return func() {
		h.stop()
		must(w.t, os.RemoveAll(store))
		must(w.t, os.Rename(saved, store))
	}
}

func TestDeletedConflictCopyDoesNotReturn(t *testing.T) {
	withWriters(t, func(w *writers) {
		w.bob.run("peers", "pause")
		w.do(w.ann, "put /app/file a")
		loser := decode[struct{ Version, Alias string }](w.t, w.ann.run("get", "/app/file", "-o", "json"))[0]
		v, _, err := record.ParseVersion(loser.Version)
		must(w.t, err)
		name := "/app/file.conflict-" + loser.Alias + "-" + v.HLC.Time().UTC().Format("20060102T150405.000")
		w.do(w.ann, "put "+name+" a", "rm "+name) // as if a third host had made it
		w.do(w.bob, "put /app/file b")
		if reports := w.meet(); !strings.Contains(reports, name) || len(w.copies(w.bob)) > 0 {
			w.t.Errorf("the copies are %q, and the reports\n%s", w.copies(w.bob), reports)
		}
	})
}

// The first block of bob's chain comes back before the last one of ann's, although bob had seen that.
func TestRefilledStoreHasNoConflicts(t *testing.T) {
	for _, how := range []string{"lost", "rolled back"} {
		t.Run(how, func(t *testing.T) {
			withWriters(t, func(w *writers) {
				restore := w.snapshot(w.bob)
				w.bob.start()
				w.do(w.ann, "put /app/file 1", "put /app/file 2", "put /app/file 3", "put /app/file 4")
				w.awaitFile("4", w.bob)
				w.do(w.bob, "put /app/file 5")
				w.awaitFile("5", w.ann)
				restore()
				if how == "lost" {
					must(w.t, os.RemoveAll(filepath.Join(w.bob.dir, "data", "store")))
				}
				w.bob.start()
				w.agree(w.ann, w.bob)
				time.Sleep(30 * time.Second)
				if status := w.bob.run("status").stdout; strings.Contains(status, "conflict") || len(w.copies(w.bob)) > 0 {
					w.t.Errorf("the copies are %q, and the status\n%s", w.copies(w.bob), status)
				}
			})
		})
	}
}
