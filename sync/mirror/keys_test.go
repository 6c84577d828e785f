package mirror

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

func putKey(path, value string) op {
	o := putMode(path, value, 0o600)
	o.recognised = true
	return o
}

func TestGroupReadsARecognisedKeyOnlyWhereSomebodyHasLetIt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, setting, want fs.FileMode }{
		{want: 0o600}, {file: 0o644, want: 0o600}, {file: 0o600, want: 0o600}, {setting: 0o644, want: 0o600},
		{file: 0o640, want: 0o640}, {file: 0o660, want: 0o640}, {file: 0o640, setting: 0o644, want: 0o640},
		{setting: 0o640, want: 0o640}, {setting: 0o440, want: 0o440}, {file: 0o640, setting: 0o600, want: 0o600},
	} {
		b := newBench(t)
		b.opt.FileMode = c.setting
		if c.file != 0 {
			b.withMode("key", "old", c.file)
			b.withMode("named", "old", c.file)
		}
		for _, text := range []string{"1", "2"} {
			b.src.write(putKey("/p/key", text), putMode("/p/named", text, 0o600))
			b.mustOnce()
			b.mustOnce()
			b.expectMode("recognised", "key", c.want)
			b.expectMode("named", "named", c.want&0o700)
		}
	}
}

func TestEditOfARecognisedKeyKeepsItsGroup(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.FileMode, b.opt.PreserveMode = 0o640, true
	b.src.write(putKey("/p/key", "1"))
	b.push()
	b.withMode("key", "edited", 0o640)
	b.push()
	if f := b.src.files["/p/key"]; string(f.value) != "edited" || f.Mode != 0o600 || !f.Recognised {
		t.Errorf("the source has %+v", f)
	}
}

func TestUpgradeLeavesARecognisedKeyClosed(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.FileMode = 0o640
	b.src.write(putMode("/p/renewed", "1", 0o600), putMode("/p/key", "1", 0o600))
	b.mustOnce()
	for path, f := range b.src.files { // an earlier release has not seen the mark
		f.Recognised = true
		b.src.files[path] = f
	}
	b.mustOnce()
	b.src.write(putKey("/p/renewed", "2"))
	b.mustOnce()
	b.expectMode("after the upgrade", "key", 0o600)
	b.expectMode("after its next version", "renewed", 0o640)
	b.opt.FileMode = 0o660
	b.mustOnce()
	b.expectMode("with a new setting", "key", 0o640)
}

func TestChmodThatClosesAFileIsAnEdit(t *testing.T) {
	t.Parallel()
	for drift, closed := range map[Drift]fs.FileMode{DriftKeep: 0o600, DriftRestore: 0o644} {
		b := newBench(t)
		b.opt.Drift = drift
		b.src.write(put("/p/closed", "1"), put("/p/other", "1"), putMode("/p/opened", "1", 0o600))
		b.mustOnce()
		must(t, os.Chmod(b.path("closed"), 0o600), os.Chmod(b.path("other"), 0o755), os.Chmod(b.path("opened"), 0o644))
		b.mustOnce()
		b.expectMode(string(drift), "closed", closed)
		b.expectMode(string(drift), "other", 0o644)
		b.expectMode(string(drift), "opened", 0o600)
		b.src.write(put("/p/closed", "2"))
		b.mustOnce()
		b.expectMode("with the next version", "closed", 0o644)
	}
}

func TestWiderFileModeIsNoEdit(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Drift, b.opt.FileMode = DriftKeep, 0o600
	b.src.write(put("/p/page", "1"))
	b.mustOnce()
	b.opt.FileMode = 0o644
	b.mustOnce()
	b.expectMode("with the new setting", "page", 0o644)
}

func TestNoteNamesTheFilesFromWhichFileModeTakesReadAccess(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.FileMode = 0o640
	b.src.write(putMode("/p/htpasswd", "1", 0o644), put("/p/plain", "1"), putMode("/p/shared", "1", 0o660), putKey("/p/key", "1"))
	if notes := b.notesOfOnce(); !strings.Contains(notes, "file_mode 0640") || !strings.Contains(notes, "allow: htpasswd;") {
		t.Errorf("the notes are %q", notes)
	}
	b.src.write(del("/p/htpasswd"))
	if notes := b.notesOfOnce(); notes != "" {
		t.Errorf("the notes are %q", notes)
	}
}
