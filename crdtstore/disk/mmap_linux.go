package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// badger writes its logs and tables through mappings of files that have a size but no blocks. On a full disk the kernel can
// answer such a write only with SIGBUS, which kills the process. Neither badger nor the library that maps its files has an
// option against that. But unix.Mmap calls the kernel through a variable (hook_linux.go), so files get their blocks here,
// before they are mapped. If the disk has none left,
//
//   - a table waits for them, so that its merge need not begin again;
//   - a log that Open makes is memory until persistLogs finds blocks for it. So a DB can be opened on a full disk.

// guarded holds the directories of the DBs that this process has opened.
var guarded sync.Map

// guardFiles makes new files in a directory get their blocks before they are mapped.
func guardFiles(dir string) { guarded.Store(dir, nil) }

func mmap(addr, length uintptr, prot, flags, fd int, offset int64) (uintptr, error) {
	if prot&unix.PROT_WRITE == 0 || flags&unix.MAP_SHARED == 0 {
		return systemMmap(addr, length, prot, flags, fd, offset)
	}
	name, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	dir, file := filepath.Dir(name), filepath.Base(name)
	if _, ours := guarded.Load(dir); !ours { // other parts of the program may map files, too
		return systemMmap(addr, length, prot, flags, fd, offset)
	}
	isLog := filepath.Ext(file) == ".mem"
	switch {
	case !isNew(fd, int64(length)):
	case isLog || filepath.Ext(file) == ".vlog" || file == "DISCARD":
		if isFull(allocate(fd, int64(length))) {
			return mapMemory(dir, length, prot, fd)
		}
	default:
		waitingTables.await(dir, func() bool { return !isFull(allocate(fd, int64(length))) && !isFull(reserveManifest(dir)) })
	}
	addr, err := systemMmap(addr, length, prot, flags, fd, offset)
	if err == nil && isLog {
		mapSinglePages(addr, length)
	}
	if filepath.Ext(file) == ".sst" {
		noteMapped(name, err)
	}
	return addr, err
}

// isNew reports whether a file has neither content nor blocks yet.
func isNew(fd int, size int64) bool {
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Blocks*512 >= size {
		return false
	}
	_, err := unix.Seek(fd, 0, unix.SEEK_DATA)
	return errors.Is(err, unix.ENXIO)
}

// fallocate replaces the system call in tests of a full disk.
var fallocate atomic.Pointer[func(fd int, mode uint32, offset, size int64) error]

func callFallocate(fd int, mode uint32, offset, size int64) error {
	if f := fallocate.Load(); f != nil {
		return (*f)(fd, mode, offset, size)
	}
	for {
		if err := unix.Fallocate(fd, mode, offset, size); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// allocate gives a new file all its blocks, or none. On file systems that cannot do that, the error is not one of isFull,
// and files stay as badger makes them.
func allocate(fd int, size int64) error {
	err := callFallocate(fd, unix.FALLOC_FL_KEEP_SIZE, 0, size)
	if isFull(err) {
		_ = unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, size)
	}
	return err
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// manifestAhead is more than one change of badger's MANIFEST takes. A change follows every new table, and if it were cut off,
// the changes after it would not be read.
const manifestAhead = 64 << 10

// reserveManifest gives the MANIFEST the blocks that its next change needs.
func reserveManifest(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, "MANIFEST"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	fi, err := f.Stat()
	if err != nil {
		return err
	}
	return callFallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, fi.Size(), manifestAhead)
}

// memoryLogs holds the logs whose content is in memory only.
var memoryLogs struct {
	mu   sync.Mutex
	logs []memoryLog
}

type memoryLog struct {
	dir          string
	file         int // a descriptor of our own
	addr, length uintptr
	prot         int
}

// mapMemory returns memory in place of a new file for which there are no blocks.
func mapMemory(dir string, length uintptr, prot, fd int) (uintptr, error) {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	addr, err := systemMmap(0, length, prot, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, -1, 0) // all zeros, like a new file
	if err != nil {
		_ = unix.Close(own)
		return 0, err
	}
	memoryLogs.mu.Lock()
	defer memoryLogs.mu.Unlock()
	memoryLogs.logs = append(memoryLogs.logs, memoryLog{dir, own, addr, length, prot})
	return addr, nil
}

// persistLogs writes the logs in dir that are in memory to their files, and maps the files in place of the memory. Nothing may
// write to the logs meanwhile.
func persistLogs(dir string) error {
	m := &memoryLogs
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := len(m.logs) - 1; i >= 0; i-- {
		if m.logs[i].dir != dir {
			continue
		}
		if err := m.logs[i].persist(); err != nil {
			return err
		}
		m.logs = slices.Delete(m.logs, i, i+1)
	}
	return nil
}

func (l memoryLog) persist() error {
	if err := allocate(l.file, int64(l.length)); isFull(err) {
		return err
	}
	for done := uintptr(0); done < l.length; {
		n, _, errno := unix.Syscall6(unix.SYS_PWRITE64, uintptr(l.file), l.addr+done, l.length-done, done, 0, 0)
		if errno != 0 {
			return errno
		}
		done += n
	}
	if _, err := systemMmap(l.addr, l.length, l.prot, unix.MAP_SHARED|unix.MAP_FIXED, l.file, 0); err != nil {
		return err
	}
	mapSinglePages(l.addr, l.length)
	return unix.Close(l.file)
}

// forgetLogs drops the memory logs in dir from the list. badger unmaps them.
func forgetLogs(dir string) {
	m := &memoryLogs
	m.mu.Lock()
	defer m.mu.Unlock()
	m.logs = slices.DeleteFunc(m.logs, func(l memoryLog) bool {
		if l.dir != dir {
			return false
		}
		_ = unix.Close(l.file) // badger has its own
		return true
	})
}
