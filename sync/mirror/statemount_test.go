package mirror

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A packaged agent has its state on another mount than its directories, so nothing can be renamed or linked between them.
var stateMount = flag.String("mirror.state", "", "a directory on another mount than the temporary ones, for the state of the mirrors")

func stateIsApart() bool { return *stateMount != "" }

// newStateDir returns the path for the state of a mirror whose directory is in top. It does not exist yet.
func newStateDir(t *testing.T, top string) string {
	t.Helper()
	if !stateIsApart() {
		return filepath.Join(top, "state")
	}
	apart, err := os.MkdirTemp(*stateMount, "mirror")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(apart)) })
	if err := os.Rename(apart+"/none", top+"/none"); !errors.Is(err, syscall.EXDEV) {
		t.Fatalf("-mirror.state must be on another mount than %s: %v", top, err)
	}
	return filepath.Join(apart, "state")
}
