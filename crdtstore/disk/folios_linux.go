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

// dropReadAhead evicts the folios that another reader of a log, such as a backup program, has brought into the cache. Pages that
// are mapped or not yet written stay.
//
// A log has twice the size of its memtable, so badger never reaches its last quarter. File systems with large folios report data
// there only if it is cached.
func dropReadAhead(log *os.File, size int64) {
	fd := int(log.Fd())
	_, err := unix.Seek(fd, size/4*3, unix.SEEK_DATA)
	if err == nil {
		_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED) // as above
	}
}
