package fsys

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"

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
	files  int        // that may come; 0 after the first
	first  VolumeFile // nil: each file is synced alone
	joined []string   // paths that the syncfs is for

	mu     sync.Mutex
	failed map[string]error
}

// VolumeFile is a file that can sync its whole file system.
type VolumeFile interface {
	File
	SyncVolume() error
}

// localFile is a file on a file system that syncfsCovers.
type localFile struct{ *os.File }

var _ VolumeFile = localFile{}

func (f localFile) SyncVolume() error { return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd()))) }

// NewSyncPool returns an empty pool for up to so many files.
func NewSyncPool(files int) *SyncPool {
	p := &SyncPool{failed: map[string]error{}, files: files}
	p.single.SetLimit(8)
	return p
}

// Sync takes over a file, which was opened after the call before. It blocks while the pool is full.
func (p *SyncPool) Sync(path string, f File) {
	if p.files >= manyFiles {
		p.first = volumeOf(f, p.files)
	}
	switch {
	case p.first != nil && len(p.joined) == 0:
		p.joined = []string{path}
	case p.first != nil && sameDevice(p.first, f):
		p.joined = append(p.joined, path)
		p.note(f.Close(), path)
	case p.files == 1: // to wake another thread would cost more than the call
		p.note(errors.Join(f.Sync(), f.Close()), path)
	default:
		p.single.Go(func() error {
			p.note(errors.Join(f.Sync(), f.Close()), path)
			return nil
		})
	}
	p.files = 0
}

// Wait returns when the files are durable, except those whose errors it returns by path.
func (p *SyncPool) Wait() (failed map[string]error) {
	if p.first != nil {
		var err error
		if len(p.joined) > 1 { // the others may have been in place already
			err = p.first.SyncVolume()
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

// volumeOf returns f if one sync of its file system is as safe as a sync of each of so many files, and faster. Otherwise it returns nil.
func volumeOf(f File, files int) VolumeFile {
	if local, ok := f.(*os.File); ok && syncfsCovers(local) && syncfsReportsErrors() && dirtyAtMost(files*dirtyPerFile) {
		return localFile{local}
	}
	own, _ := f.(VolumeFile)
	return own
}

// sameDevice reports whether two files are known to be on one file system. Another one may be mounted below a mirror's directory.
func sameDevice(a, b File) bool {
	x, errA := a.Stat()
	y, errB := b.Stat()
	return errA == nil && errB == nil && x.Sys().(*syscall.Stat_t).Dev == y.Sys().(*syscall.Stat_t).Dev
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
