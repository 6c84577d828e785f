package agent_test

import (
	"os"
	"testing"
)

// privateDir returns a directory for triggers. With the umask 002, the group may write that of t.TempDir, and the agent refuses it.
func privateDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}
