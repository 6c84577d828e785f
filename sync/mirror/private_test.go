package mirror

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

// notesOfOnce returns the notes of a single run.
func (b *bench) notesOfOnce() string {
	b.t.Helper()
	m := b.mirror()
	must(b.t, m.Once(b.t.Context()))
	return strings.Join(m.Status().Notes, "\n")
}

// notesOfRun starts the mirror, and returns its notes when it is up to date.
func (b *bench) notesOfRun() string {
	b.t.Helper()
	m := b.mirror()
	defer b.start(m)()
	eventually(b.t, "the first pass", func() bool { return m.Status().State == StateOK })
	return strings.Join(m.Status().Notes, "\n")
}

func TestOnceNotesAPrivateFileOnlyOnce(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/page", "1"))
	b.mustOnce()
	b.src.write(putMode("/p/page", "2", 0o640))
	if first, second := b.notesOfOnce(), b.notesOfOnce(); !strings.Contains(first, "0644 to 0640") || second != "" {
		t.Errorf("the notes are %q, and then %q", first, second)
	}
}

func TestFileThatBecomesPrivateGetsANote(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/page", "1"), put("/p/style", "1"))
		b.mustOnce()
		b.src.write(putMode("/p/page", "2", 0o640), putMode("/p/style", "2", 0o640))
		for _, when := range []string{"at the change", "after a restart"} {
			notes := b.notesOfRun()
			for _, part := range []string{b.path("page"), "0644 to 0640", "/p/page is private", "--mode 0644", "other files"} {
				if !strings.Contains(notes, part) || strings.Contains(notes, "\n") {
					t.Errorf("swap %s, %s: want one note with %q, got %q", swap, when, part, notes)
				}
			}
		}
		b.src.write(putMode("/p/page", "2", 0o644), del("/p/style"))
		if notes := b.notesOfRun(); notes != "" {
			t.Errorf("swap %s: after the repair: %s", swap, notes)
		}
	}
}

func TestFileThatIsMeantToBePrivateGetsNoNote(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, setting, want fs.FileMode // before is 0 without a file
		stored                uint16
	}{
		"by file_mode":        {before: 0o644, setting: 0o600, want: 0o600},
		"by that and a value": {before: 0o644, setting: 0o600, stored: 0o700, want: 0o700},
		"a new file":          {stored: 0o600, want: 0o600},
		"it was private":      {before: 0o640, stored: 0o600, want: 0o600},
	} {
		b := newBench(t)
		b.opt.FileMode = c.setting
		if c.before != 0 {
			b.write("key", "old")
			must(t, os.Chmod(b.path("key"), c.before))
		}
		b.src.write(putMode("/p/key", "new", c.stored))
		notes := b.notesOfOnce()
		if info, err := os.Stat(b.path("key")); err != nil || info.Mode().Perm() != c.want || notes != "" {
			t.Errorf("%s: %v, %v, notes %q", name, info, err, notes)
		}
	}
}
