package fsys

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"syscall"
	"testing"
	"testing/fstest"
)

var errDisk = errors.New("input/output error")

// fakeFile is a file on a device, with the results of its syncs.
type fakeFile struct {
	File
	stat          syscall.Stat_t
	alone, volume error
}

func (f *fakeFile) Stat() (fs.FileInfo, error) { return fstest.MapFS{"f": {Sys: &f.stat}}.Stat("f") }
func (f *fakeFile) Sync() error                { return f.alone }
func (f *fakeFile) SyncVolume() error          { return f.volume }
func (*fakeFile) Close() error                 { return nil }

// A sync of the file system stands only for files on it, and its failure is that of all of them.
func TestSyncPoolReportsEveryFileThatIsNotDurable(t *testing.T) {
	for _, volume := range []error{nil, errDisk} {
		p := NewSyncPool(manyFiles)
		p.Sync("first", &fakeFile{volume: volume})
		p.Sync("second", &fakeFile{})
		p.Sync("elsewhere", &fakeFile{stat: syscall.Stat_t{Dev: 2}, alone: errDisk})
		want := []string{"elsewhere"}
		if volume != nil {
			want = append(want, "first", "second")
		}
		if got := slices.Sorted(maps.Keys(p.Wait())); !slices.Equal(got, want) {
			t.Errorf("failed: %q, want %q", got, want)
		}
	}
}

func TestOtherFileSystemsAreNotSyncedAsAWhole(t *testing.T) {
	f, err := os.Open("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if volumeOf(f, 1<<20) != nil {
		t.Error("syncfs is trusted on an unknown file system")
	}
}
