package fsys

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// manyFiles is the number of files from which one sync of their file system replaces a sync of each.
	manyFiles = 64
	// dirtyPerFile is how many KiB a disk writes in the time of one fsync. The sync of a file system also waits for the data of other
	// programs, so it is not used if there is more of that for each file.
	dirtyPerFile = 256
)

// SyncPool makes new files durable and closes them. It syncs several at a time, so that the file system commits them together.
//
// Many files get one syncfs(2) instead. That gives the guarantees of an fsync of each file, if the file system is a local one and
// the kernel reports errors: all since the descriptor was opened. So the call uses the file that was opened first.
type SyncPool struct {
	single errgroup.Group
	many   bool     // the next file may become first
	first  *os.File // nil: each file is synced alone
	device uint64   // of first
	joined []string // paths that the syncfs is for

	mu     sync.Mutex
	failed map[string]error
}

// NewSyncPool returns an empty pool for up to so many files.
func NewSyncPool(files int) *SyncPool {
	p := &SyncPool{failed: map[string]error{}, many: files >= manyFiles && syncfsReportsErrors() && dirtyAtMost(files*dirtyPerFile)}
	p.single.SetLimit(8)
	return p
}

// Sync takes over a file, which was opened after the call before. It blocks while the pool is full.
func (p *SyncPool) Sync(path string, f File) {
	local, device := deviceOf(f)
	switch {
	case p.many && local != nil && syncfsCovers(local):
		p.first, p.device, p.joined = local, device, []string{path}
	case p.first != nil && local != nil && device == p.device:
		p.joined = append(p.joined, path)
		p.note(f.Close(), path)
	default:
		p.single.Go(func() error {
			p.note(errors.Join(f.Sync(), f.Close()), path)
			return nil
		})
	}
	p.many = false
}

// Wait returns when the files are durable, except those whose errors it returns by path.
func (p *SyncPool) Wait() (failed map[string]error) {
	if p.first != nil {
		var err error
		if len(p.joined) > 1 { // the others may have been in place already
			err = os.NewSyscallError("syncfs", unix.Syncfs(int(p.first.Fd())))
		}
		// The fsync flushes the disk's cache after the last block, which syncfs omits on ext4 without a journal. It also reports a
		// failed commit, which syncfs does only since Linux 5.17.
		p.note(errors.Join(err, p.first.Sync(), p.first.Close()), p.joined...)
	}
	_ = p.single.Wait() // note has the errors
	return p.failed
}

func (p *SyncPool) note(err error, paths ...string) {
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, path := range paths {
		p.failed[path] = err
	}
}

// deviceOf returns a file of this host with its device; nil if it is none, or the device is not known.
func deviceOf(f File) (*os.File, uint64) {
	var st unix.Stat_t
	local, ok := f.(*os.File)
	if !ok || unix.Fstat(int(local.Fd()), &st) != nil {
		return nil, 0
	}
	return local, uint64(st.Dev) //nolint:unconvert // it is smaller on some processors
}

// syncfsCovers reports whether syncfs makes the files beside f durable. With FUSE, overlays and network file systems it may not.
func syncfsCovers(f *os.File) bool {
	var at unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &at) != nil {
		return false
	}
	kind := uint32(at.Type)
	return kind == unix.EXT4_SUPER_MAGIC || kind == unix.XFS_SUPER_MAGIC || kind == unix.BTRFS_SUPER_MAGIC
}

// syncfsReportsErrors reports whether this is Linux 5.8 or later.
func syncfsReportsErrors() bool {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return false
	}
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return err == nil && (major > 5 || major == 5 && minor >= 8)
}

// dirtyAtMost reports whether no more than so many KiB wait to be written on this host.
func dirtyAtMost(limit int) bool {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return false
	}
	var dirty int
	_, rest, _ := strings.Cut(string(text), "\nDirty:")
	_, err = fmt.Sscan(rest, &dirty)
	return err == nil && dirty <= limit
}
