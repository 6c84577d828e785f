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

func TestFilesInAPrivateDirectoryAreNoted(t *testing.T) {
	t.Parallel()
	for _, private := range []string{".", "tokens"} {
		b := pushBench(t, ModeBoth)
		b.write("tokens/api/key", "secret")
		must(t, os.Chmod(b.path(private), 0o750), os.Chmod(b.path("tokens/api/key"), 0o644))
		b.push()
		m := b.run()
		eventually(t, "a note", func() bool { return strings.Contains(strings.Join(m.Status().Notes, ""), "tokens/api") })
		must(t, os.Chmod(b.path("tokens/api/key"), 0o640))
		eventually(t, "no note", func() bool { return len(m.Status().Notes) == 0 })
	}
}

func TestLiveDatabaseIsNoted(t *testing.T) {
	t.Parallel()
	for exclude, noted := range map[string]bool{"other": true, "*-wal": true, "shop.db*": false} {
		b := pushBench(t, ModeBoth)
		b.opt.Exclude = []string{exclude}
		for _, name := range []string{"closed.db", "lone-wal", "shop.db", "shop.db-wal"} {
			b.write(name, "x")
		}
		if notes := b.notesOfPush(); strings.HasPrefix(notes, "shop.db ") != noted || (notes != "") != noted {
			t.Errorf("exclude %s: %q", exclude, notes)
		}
	}
}
