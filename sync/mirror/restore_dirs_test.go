package mirror

import (
	"io/fs"
	"os"
	"testing"
)

func TestRollbackGivesAnEmptiedDirectoryItsModeBack(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]fs.FileMode{"private": 0o700, "sticky": fs.ModeSticky | 0o777} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Check = []string{"test", "-e", b.path("dir/site/key")}
			b.opt.CheckInPlace = true
			b.src.write(put("/p/a", "1"), put("/p/dir/site/key", "2"))
			b.mustOnce()
			must(t, os.Chmod(b.path("dir"), mode))
			b.src.write(del("/p/dir/site/key"))
			if b.mirror().Once(t.Context()) == nil {
				t.Fatal("the removal was not refused")
			}
			b.expect(map[string]string{"a": "1", "dir/site/key": "2"})
			b.expectDirMode("dir", mode)
		})
	}
}

func TestStickyBitOutlastsASwap(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(put("/p/dir/a", "1"))
	b.mustOnce()
	must(t, os.Chmod(b.path("dir"), fs.ModeSticky|0o777))
	b.src.write(put("/p/dir/a", "2"))
	b.mustOnce()
	b.expectSeen(map[string]string{"dir/a": "2"})
	b.expectDirMode("dir", fs.ModeSticky|0o777)
}

func TestStickyBitOutlastsATrialOfSettings(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"), put("/p/dir/b", "2"))
	b.mustOnce()
	must(t, os.Chmod(b.path("dir"), fs.ModeSticky|0o777))
	b.src.write(del("/p/dir/b"), put("/p/dir", "a file"))
	b.tryOut(true)
	if info, err := os.Stat(b.path("dir")); err != nil || info.IsDir() {
		t.Fatal("the trial has left the directory")
	}
	takeBack(t, b)
	b.expectDirMode("dir", fs.ModeSticky|0o777)
}

func (b *bench) expectDirMode(dir string, mode fs.FileMode) {
	b.t.Helper()
	info, err := os.Stat(b.path(dir))
	must(b.t, err)
	if info.Mode() != fs.ModeDir|mode {
		b.t.Errorf("the directory has mode %v, want %v", info.Mode(), fs.ModeDir|mode)
	}
}
