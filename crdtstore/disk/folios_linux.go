package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// badger writes its logs through mappings. When the kernel reads ahead in a file, it caches it in ever larger folios, up to 2 MB on
// XFS and ext4. It cannot tell which part of a mapped folio has changed, so each sync writes all of it: a put of 100 bytes would
// cost the disk a megabyte. So logs are kept in single pages.

// mapSinglePages turns reading ahead off for the mapping of a log. That lasts as long as the mapping, so a page that the kernel has
// evicted comes back alone, too.
func mapSinglePages(addr, length uintptr) {
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, addr, length, unix.MADV_RANDOM) // without it syncs only cost more
}

// logEnd bounds what badger has written to its current log: it ends before offset + since.
type logEnd struct {
	log    *os.File
	offset int64 // where the data ended at the last look that found no reader
	since  int64 // bytes that were committed since, at most
	onZFS  bool  // it has no such folios, and syncs its whole pool to answer a seek in a changed file
}

// zfsMagic is the type that statfs reports for ZFS.
const zfsMagic = 0x2fc12fc1

// dropReadAhead evicts the folios that another reader of the log, such as a backup program, has brought into the cache. Call it before
// a commit, while all is synced: a folio that is mapped or dirty stays, and one of them may span the end of the data.
//
// File systems with large folios report data in the unwritten part of a log only where it is cached. So one cheap call finds such a
// reader, wherever it has stopped.
func (e *logEnd) dropReadAhead(log *os.File) {
	if log != e.log {
		var st unix.Statfs_t
		err := unix.Fstatfs(int(log.Fd()), &st)
		e.log, e.offset = log, 0
		e.onZFS = err == nil && st.Type == zfsMagic
	}
	if e.onZFS {
		return
	}
	fd := int(log.Fd())
	unwritten := e.offset + e.since + int64(os.Getpagesize())
	_, err := unix.Seek(fd, unwritten, unix.SEEK_DATA)
	if err == nil {
		// Keep the old offset: pages that the reader has mapped stay cached, and would look like written data.
		_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) // without it syncs only cost more
		return
	}
	hole, err := unix.Seek(fd, e.offset, unix.SEEK_HOLE)
	if err == nil {
		e.offset, e.since = hole, 0
	}
}
