package fsys

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// failingFile is a file on another disk, which fails.
type failingFile struct{ File }

func (failingFile) Sync() error { return errors.New("input/output error") }

// A sync of the file system stands only for files on it, and its failure is that of all of them.
func TestSyncPoolReportsEveryFileThatIsNotDurable(t *testing.T) {
	for _, fails := range []bool{false, true} {
		dir := t.TempDir()
		create := func(name string) *os.File {
			f, err := os.Create(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			return f
		}
		p, first := NewSyncPool(3), create("first")
		if !syncfsCovers(first) {
			t.Skip("the file system of temporary files gets a sync for each file")
		}
		p.many = true
		p.Sync("first", first)
		p.Sync("second", create("second"))
		p.Sync("elsewhere", failingFile{create("elsewhere")})
		want := []string{"elsewhere"}
		if fails {
			first.Close()
			want = append(want, "first", "second")
		}
		if got := slices.Sorted(maps.Keys(p.Wait())); !slices.Equal(got, want) {
			t.Errorf("failed: %q, want %q", got, want)
		}
	}
}
