package crdtstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/test/testkit"
)

// moveBehindLink moves a directory to another place, and leaves a symbolic link to it.
func moveBehindLink(t *testing.T, dir string) {
	t.Helper()
	elsewhere := filepath.Join(t.TempDir(), "disk")
	if err := errors.Join(os.Rename(dir, elsewhere), os.Symlink(elsewhere, dir)); err != nil {
		t.Fatal(err)
	}
}

func TestScrubReplacesNoLink(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for link, rewrites := range map[string]bool{"data": true, "data/store": false} {
		t.Run(link, func(t *testing.T) {
			n, top := newTestNet(t, 1), t.TempDir()
			dir := filepath.Join(top, "data")
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			digest := fillStore(t, n, dir)
			moveBehindLink(t, filepath.Join(top, link))
			before, _ := os.Stat(filepath.Join(dir, "store"))

			a := n.startOn("a", nil, dir)
			err := a.RequestScrub()
			refused := errors.Is(err, ErrPrecondition) && strings.Contains(err.Error(), "plain directory")
			if (rewrites && err != nil) || (!rewrites && !refused) {
				t.Errorf("the request ends with %v", err)
			}
			if err := a.loop.RunTask(t.Context(), (*apply.Turn).RequestScrub); err != nil { // as after the loss of a right to read
				t.Fatal(err)
			}
			a.stop()

			a = n.startOn("a", nil, dir)
			after, _ := os.Stat(filepath.Join(dir, "store"))
			if rewritten := !os.SameFile(before, after); rewritten != rewrites || a.Stats().ViewDigest != digest {
				t.Errorf("rewritten: %t; same values: %t", rewritten, a.Stats().ViewDigest == digest)
			}
			if _, err := os.Readlink(filepath.Join(top, link)); err != nil {
				t.Error(err)
			}
		})
	}
}
