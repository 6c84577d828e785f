package mirror

import (
	"errors"
	"io/fs"
	"os"
	"testing"
	"time"
)

// TestPushedKeyKeepsItsMode: a tool that writes a key anew gives it the mode of its umask.
func TestPushedKeyKeepsItsMode(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.opt.PreserveMode = true
	write := func(content string, mode fs.FileMode) {
		b.write("key", content)
		if err := os.Chmod(b.path("key"), mode); err != nil {
			t.Fatal(err)
		}
		b.push()
	}
	write("1", 0o600)
	write("2", 0o644)
	if f := b.src.files["/p/key"]; f.Mode != 0o600 || b.src.tree()["key"] != "2" {
		t.Errorf("mode %04o, content %q", f.Mode, b.src.tree()["key"])
	}
	before := len(b.src.log)
	b.push()
	if len(b.src.log) != before {
		t.Error("the mode that does not count makes a write of its own")
	}
}

// TestNarrowModesGoAlong holds that a key which others may not read here is not readable for them on other hosts, whenever it got
// that mode, and that preserve_mode also takes a mode that somebody widens later.
func TestNarrowModesGoAlong(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		for _, preserve := range []bool{false, true} {
			b := pushBench(t, mode)
			b.opt.PreserveMode = preserve
			chmod := func(name string, mode fs.FileMode) {
				t.Helper()
				if err := os.Chmod(b.path(name), mode); err != nil {
					t.Fatal(err)
				}
				b.push()
			}
			is := func(what, name string, want uint16) {
				t.Helper()
				if got := b.src.files["/p/"+name].Mode; got != want {
					t.Errorf("%s, preserve %v, %s: mode %04o, want %04o", mode, preserve, what, got, want)
				}
			}
			b.write("key", "1")
			chmod("key", 0o600)
			is("a new key", "key", 0o600)
			b.write("later", "1")
			b.push()
			is("a usual file", "later", 0)
			chmod("later", 0o600)
			is("narrowed later", "later", 0o600)
			chmod("later", 0o644)
			want := uint16(0o600)
			if preserve {
				want = 0o644
			}
			is("widened again", "later", want)
			before := len(b.src.log)
			b.push()
			if len(b.src.log) != before {
				t.Errorf("%s, preserve %v: a mode is written again and again", mode, preserve)
			}
		}
	}
}

// TestConflictCopyHasTheModeOfItsPath: an editor that writes a key anew gives it the mode of its umask.
func TestConflictCopyHasTheModeOfItsPath(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.ConflictCopy = "h"
	b.src.write(putMode("/p/key", "1", 0o600))
	b.push()
	b.write("key", "mine")
	old := time.Now().Add(-time.Minute)
	if err := errors.Join(os.Chmod(b.path("key"), 0o644), os.Chtimes(b.path("key"), old, old)); err != nil {
		t.Fatal(err)
	}
	b.src.write(putMode("/p/key", "theirs", 0o600))
	b.push()
	if len(b.src.files) != 2 {
		t.Fatalf("no copy: %s", show(b.src.tree()))
	}
	for path, f := range b.src.files {
		if f.Mode != 0o600 {
			t.Errorf("%s has mode %04o", path, f.Mode)
		}
	}
}

func TestPrivateFileGivesNoGroupTheRightToWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode         Mode
		setting      fs.FileMode
		preserve     bool
		stored, want uint16
	}{
		"a new path":           {mode: ModePush, want: 0o640},
		"a public path":        {mode: ModePush, stored: 0o644, want: 0o640},
		"a former program":     {mode: ModePush, stored: 0o750, want: 0o640},
		"a stricter path":      {mode: ModePush, stored: 0o600, want: 0o600},
		"a stored mode":        {mode: ModePush, stored: 0o660, want: 0o660},
		"the path has the bit": {mode: ModePush, stored: 0o664, want: 0o660},
		"file_mode has it":     {mode: ModePush, setting: 0o664, stored: 0o644, want: 0o660},
		"preserve_mode":        {mode: ModePush, preserve: true, want: 0o640},
		"and a stricter path":  {mode: ModePush, preserve: true, stored: 0o600, want: 0o600},
		"both":                 {mode: ModeBoth, want: 0o660},
	} {
		b := pushBench(t, c.mode)
		b.opt.FileMode, b.opt.PreserveMode = c.setting, c.preserve
		if c.stored != 0 {
			b.src.write(putMode("/p/job", "1", c.stored))
		}
		before := len(b.src.log)
		b.write("job", "2")
		must(t, os.Chmod(b.path("job"), 0o660))
		b.push()
		b.push()
		if got, writes := b.src.files["/p/job"].Mode, len(b.src.log)-before; got != c.want || writes != 1 {
			t.Errorf("%s: mode %04o after %d writes, want %04o after one", name, got, writes, c.want)
		}
	}
}

// withMode writes a file, whatever the umask.
func (b *bench) withMode(rel, text string, mode fs.FileMode) {
	b.t.Helper()
	b.write(rel, text)
	must(b.t, os.Chmod(b.path(rel), mode))
}

func (b *bench) expectMode(when, rel string, want fs.FileMode) {
	b.t.Helper()
	info, err := os.Stat(b.path(rel))
	must(b.t, err)
	if info.Mode() != want {
		b.t.Errorf("%s: %s has mode %04o, want %04o", when, rel, info.Mode(), want)
	}
}

func TestScriptIsPublishedWithItsXBit(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.opt.PreserveMode = true
	b.src.write(putMode("/p/private", "0", 0o600))
	for name, mode := range map[string]fs.FileMode{"script": 0o755, "umask": 0o775, "odd": 0o774, "private": 0o755, "page": 0o644} {
		b.withMode(name, "1", mode)
	}
	b.push()
	must(t, os.Chmod(b.path("page"), 0o666))
	b.push()
	b.expectStored("new", map[string]uint16{"script": 0o755, "umask": 0o755, "odd": 0o754, "private": 0o700, "page": 0})
}

func TestFileModeLimitsStoredModes(t *testing.T) {
	t.Parallel()
	for _, opt := range []Options{{}, {Swap: SwapDirectory}, {Mode: ModeBoth, PreserveMode: true}} {
		b := pushBench(t, opt.Mode)
		b.opt.Swap, b.opt.PreserveMode, b.opt.FileMode = opt.Swap, opt.PreserveMode, 0o640
		b.src.write(putMode("/p/password", "1", 0o444), putMode("/p/script", "1", 0o755), putMode("/p/key", "1", 0o600))
		before := len(b.src.log)
		b.push()
		b.push()
		for name, want := range map[string]fs.FileMode{"password": 0o440, "script": 0o750, "key": 0o600} {
			b.expectMode("at first", name, want)
		}
		if len(b.src.log) != before {
			t.Errorf("%+v: the limit was published", opt)
		}
	}
}

func TestTakeoverOpensNoPrivateFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stored        uint16
		setting, want fs.FileMode
	}{
		"no mode":            {want: 0o640},
		"an imported script": {stored: 0o755, want: 0o750},
		"a read-only value":  {stored: 0o444, want: 0o440},
		"a private value":    {stored: 0o600, want: 0o600},
		"a named mode":       {stored: 0o644, want: 0o644},
		"file_mode":          {stored: 0o755, setting: 0o644, want: 0o755},
	} {
		for _, swap := range []Swap{SwapFiles, SwapDirectory} {
			b := newBench(t)
			b.opt.FileMode, b.opt.Swap = c.setting, swap
			b.withMode("file", "old", 0o640)
			b.withMode("../target", "old", 0o640)
			must(t, os.Symlink("../target", b.path("link")))
			for _, text := range []string{"1", "2"} {
				b.src.write(putMode("/p/file", text, c.stored), putMode("/p/link", text, c.stored))
				b.mustOnce()
				b.mustOnce()
				b.expectMode(name, "file", c.want)
				b.expectMode(name, "link", c.want)
			}
		}
	}
}

func TestLossOfTheXBitOpensNoFileThatWasTakenOver(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.withMode("script", "old", 0o700)
	b.src.write(putMode("/p/script", "1", 0o755))
	b.mustOnce()
	for _, text := range []string{"1", "2"} {
		b.src.write(putMode("/p/script", text, 0o644))
		b.mustOnce()
		b.mustOnce()
		b.expectMode("without the x bit", "script", 0o600)
	}
	must(t, os.Chmod(b.path("script"), 0o644))
	b.mustOnce()
	b.src.write(putMode("/p/script", "3", 0o644))
	b.mustOnce()
	b.expectMode("after chmod", "script", 0o644)
}

func TestChmodToTheStoredModeOpensAFileThatWasTakenOver(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.withMode("script", "old", 0o700)
	b.src.write(putMode("/p/script", "1", 0o755))
	b.mustOnce()
	must(t, os.Chmod(b.path("script"), 0o755))
	b.mustOnce()
	b.src.write(putMode("/p/script", "2", 0o755))
	b.mustOnce()
	must(t, os.Remove(b.path("script")))
	b.mustOnce()
	b.expectMode("after chmod", "script", 0o755)
}
