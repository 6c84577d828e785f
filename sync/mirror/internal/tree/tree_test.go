package tree

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/plan"
)

// unreadable is a directory whose files nobody may read.
type unreadable struct{ fsys.Dir }

func (unreadable) Open(string, int, fs.FileMode) (fsys.File, error) { return nil, fs.ErrPermission }

// A file that its owner may not read, as with mode 0040, is not written again at each check.
func TestFileThatItsOwnerMayNotRead(t *testing.T) {
	t.Parallel()
	dir, written := t.TempDir(), record.HLC(time.Now().UnixMilli()<<16)
	if err := os.WriteFile(filepath.Join(dir, "a"), []byte("1"), 0o640); err != nil {
		t.Fatal(err)
	}
	top, err := fsys.OS{}.OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer top.Close() //nolint:errcheck // opened for reading
	for at, same := range map[time.Time]bool{written.Time(): true, written.Time().Add(time.Second): false} {
		if err := top.Touch("a", at); err != nil {
			t.Fatal(err)
		}
		i := plan.Item{Path: "a", Desired: plan.Desired{Mode: 0o640}, Base: plan.Base{Version: record.Version{HLC: written}, Size: 1}, HasBase: true}
		if err := New(unreadable{top}, -1, -1, map[string]plan.Fingerprint{}).Observe(&i); err != nil || i.OnDisk.SameAsBase != same {
			t.Errorf("from %s: the same %t, %v", at, i.OnDisk.SameAsBase, err)
		}
	}
}
