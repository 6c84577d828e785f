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

// logEnd follows the end of what badger has written to a log. The zero value is that of a new log.
type logEnd struct{ offset int64 } // the end of its last page at the last sync

// dropReadAhead evicts the folios that another reader of a log, such as a backup program, has brought into the cache. Pages that
// are mapped or not yet written stay. Since the last call, badger has written at most so many bytes.
//
// File systems with large folios report data in the unwritten part of a log only where it is cached. So one cheap call finds such a
// reader, wherever it has stopped.
func (e *logEnd) dropReadAhead(log *os.File, written int64) {
	fd := int(log.Fd())
	unwritten := e.offset + written + int64(os.Getpagesize())
	_, err := unix.Seek(fd, unwritten, unix.SEEK_DATA)
	if err == nil {
		_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) // as above
	}
	hole, err := unix.Seek(fd, e.offset, unix.SEEK_HOLE)
	if err == nil {
		e.offset = hole
	}
}
