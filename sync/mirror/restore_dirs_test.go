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
			info, err := os.Stat(b.path("dir"))
			must(t, err)
			if info.Mode() != fs.ModeDir|mode {
				t.Errorf("the directory is back with mode %v", info.Mode())
			}
		})
	}
}
