package mirror

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestPrivateFileStaysPrivateOnOtherHosts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file, setting fs.FileMode
		preserve      bool
	}{{file: 0o640}, {file: 0o750}, {file: 0o600, setting: 0o600}, {file: 0o640, setting: 0o600}, {file: 0o600, setting: 0o600, preserve: true}} {
		for _, mode := range []Mode{ModePush, ModeBoth} {
			b := pushBench(t, mode)
			b.opt.FileMode, b.opt.PreserveMode = c.setting, c.preserve
			b.src.write(put("/p/edited", "1"), put("/p/untouched", "1"), putMode("/p/public", "1", 0o644))
			b.push()
			before := len(b.src.log)
			names := []string{"new", "edited", "public"}
			for _, name := range names {
				b.write(name, "secret")
				must(t, os.Chmod(b.path(name), c.file))
			}
			b.push()
			b.push()
			for _, name := range names {
				if got := b.src.files["/p/"+name].Mode; got != uint16(c.file) {
					t.Errorf("%s, %+v: %s has the mode %04o", mode, c, name, got)
				}
			}
			if n := len(b.src.log) - before; n != len(names) {
				t.Errorf("%s, %+v: %d changes", mode, c, n)
			}
		}
	}
}

// notesOfPush publishes the directory once.
func (b *bench) notesOfPush() string {
	m := b.twoWay()
	must(b.t, m.Once(b.t.Context()))
	return strings.Join(m.Status().Notes, "\n")
}

// expectStored requires the modes of some values.
func (b *bench) expectStored(when string, want map[string]uint16) {
	b.t.Helper()
	for name, mode := range want {
		if got := b.src.files["/p/"+name].Mode; got != mode {
			b.t.Errorf("%s, %s: %s is stored with mode %04o, want %04o", b.opt.Mode, when, name, got, mode)
		}
	}
}

func TestNewValueIsAsPrivateAsItsDirectory(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		for dir, want := range map[string]map[string]uint16{
			".":      {"page": 0o640, "tokens/api/key": 0o640, "tokens/run": 0o750, "tokens/own/key": 0o600},
			"tokens": {"page": 0, "tokens/api/key": 0o640, "tokens/run": 0o750, "tokens/own/key": 0o600},
		} {
			b := pushBench(t, mode)
			b.opt.PreserveMode = true
			for _, text := range []string{"new", "edited"} {
				for name := range want {
					b.withMode(name, text, 0o644)
				}
				b.withMode("tokens/run", text, 0o755)
				must(t, os.Chmod(b.path(dir), 0o750), os.Chmod(b.path("tokens/own"), 0o700))
				b.push()
				b.expectStored(text+" below "+dir, want)
			}
			before := len(b.src.log)
			if notes := b.notesOfPush(); notes != "" || len(b.src.log) != before {
				t.Errorf("%s, %s: %d more changes, and the notes %q", mode, dir, len(b.src.log)-before, notes)
			}
		}
	}
}

// An earlier release has left no record of the directories, so an upgrade closes no value.
func TestValueInADirectoryThatWasClosedAllAlongStaysPublicWithAnAlarm(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.withMode("tokens/api/key", "1", 0o644)
		b.push()
		must(t, os.Chmod(b.path("tokens"), 0o700), b.mirror().state().RemoveFile(closedFile))
		b.push()
		b.withMode("tokens/api/key", "edited", 0o644)
		b.push()
		b.expectStored("after an edit", map[string]uint16{"tokens/api/key": 0})
		m := b.run()
		eventually(t, "an alarm", func() bool { return strings.Contains(m.Status().TooOpen, "chmod o+x "+b.path("tokens")+"`") })
		must(t, os.Chmod(b.path("tokens/api/key"), 0o640))
		eventually(t, "no alarm", func() bool { return m.Status().TooOpen == "" && m.Status().State == StateOK })
		b.src.mu.Lock()
		b.expectStored("after chmod", map[string]uint16{"tokens/api/key": 0o600})
		b.src.mu.Unlock()
	}
}

func TestPulledFileInAPrivateDirectoryRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	must(t, os.MkdirAll(b.dir, 0o700), os.Chmod(b.dir, 0o700))
	b.src.write(put("/p/page", "1"))
	b.push()
	b.src.write(put("/p/new/page", "1"))
	b.push()
	if notes := b.notesOfPush(); notes != "" {
		t.Error(notes)
	}
	b.expectStored("after the pulls", map[string]uint16{"page": 0, "new/page": 0})
}

func TestLostJournalClosesNoValue(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.opt.PreserveMode = true
	b.src.write(put("/p/same", "1"), put("/p/other", "placeholder"))
	b.withMode("same", "1", 0o644)
	b.withMode("other", "secret", 0o644)
	must(t, os.Chmod(b.dir, 0o700))
	if notes := b.notesOfPush(); !strings.Contains(notes, b.path("same")) {
		t.Errorf("the notes are %q", notes)
	}
	b.expectStored("at the first run", map[string]uint16{"same": 0, "other": 0o600})
}

func TestOpenDatabaseIsNotPublished(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.write("closed.db", "x")
	b.keepOpen("shop.db", os.O_RDWR|os.O_CREATE)
	b.keepOpen("shop.db-wal", os.O_RDWR|os.O_CREATE)
	m := b.twoWay()
	b.start(m)
	awaitNote(t, m, "closed: shop.db, shop.db-wal")
	b.awaitValue("closed.db", "x")
	b.expectSource(map[string]string{"closed.db": "x"})
}
