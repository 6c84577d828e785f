package mirror

import (
	"os"
	"testing"
)

func TestRollbackKeepsAnEmptiedDirectoryPrivate(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Check = []string{"test", "-e", b.path("private/site/key")}
	b.opt.CheckInPlace = true
	b.src.write(put("/p/a", "1"), put("/p/private/site/key", "2"))
	b.mustOnce()
	must(t, os.Chmod(b.path("private"), 0o700))
	b.src.write(del("/p/private/site/key"))
	if b.mirror().Once(t.Context()) == nil {
		t.Fatal("the removal was not refused")
	}
	b.expect(map[string]string{"a": "1", "private/site/key": "2"})
	info, err := os.Stat(b.path("private"))
	must(t, err)
	if mode := info.Mode().Perm(); mode != 0o700 {
		t.Errorf("the directory is back with mode %04o", mode)
	}
}
