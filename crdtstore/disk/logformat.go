package disk

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"
)

// badger reads its logs, those of its memtables and its value log, up to the first entry with a wrong checksum, and cuts off
// the rest without an error. After a crash that is right: a kill cuts an entry off, and a power cut leaves zeros where a page
// was not written yet (synced.go). Any other flaw means that rows are lost which were synced.

const (
	logHead     = 20 // before the first entry
	logEntryMax = 22 // bytes of an entry's head; as many zeros follow the last entry
	logKeyMax   = 1 << 16
	sector      = 512 // the least that a disk writes
)

// logEntry is an entry of a log: meta, user meta (here 0), length of the key, length of the value, expiry (here 0), key,
// value, checksum.
type logEntry struct {
	key, value []byte // of the row, with 8 bytes of timestamp behind the key
	size       int    // of the whole entry, also if the checksum is wrong; 0: the head makes no sense
	good       bool
}

func readLogEntry(log []byte) (e logEntry) {
	if len(log) < 2 {
		return e
	}
	at := 2
	length := func() uint64 {
		n, size := binary.Uvarint(log[at:])
		if size <= 0 {
			return 1 << 62
		}
		at += size
		return n
	}
	key, value, expires := length(), length(), length()
	if log[1] != 0 || key > logKeyMax || expires != 0 || value > uint64(len(log)) || at+int(key+value)+crc32.Size > len(log) {
		return e
	}
	end := at + int(key+value)
	e.size = end + crc32.Size
	e.good = key > 8 && crc32.Checksum(log[:end], y.CastagnoliCrcTable) == binary.BigEndian.Uint32(log[end:])
	if e.good {
		e.key, e.value = log[at:at+int(key)], log[at+int(key):end]
	}
	return e
}

// checkLogs fails with ErrCorrupt if a log has a flaw that no crash leaves.
func checkLogs(dir string) error {
	return eachLog(dir, func(name string, log []byte) error {
		at, last := min(logHead, len(log)), uint64(0)
		for e := readLogEntry(log[at:]); e.good; e = readLogEntry(log[at:]) {
			at, last = at+e.size, y.ParseTs(e.key)
		}
		if !cutOff(log, at) {
			return fmt.Errorf("%w: entry at byte %d of log %s does not have its checksum", ErrCorrupt, at, name)
		}
		if filepath.Ext(name) != ".mem" {
			return nil
		}
		whole, err := os.ReadFile(filepath.Join(dir, name)) // on a full tmpfs, to read a hole through the mapping kills the process
		if err == nil && wasSynced(whole, at, last) {
			err = fmt.Errorf("%w: log %s has lost what was synced at byte %d", ErrCorrupt, name, at)
		}
		return err
	})
}

// cutOff reports whether a crash can have left a log whose entries are good up to byte at.
func cutOff(log []byte, at int) bool {
	zeros := func(from, to int) bool {
		return len(bytes.Trim(log[min(from, len(log)):min(to, len(log))], "\x00")) == 0
	}
	end := at + readLogEntry(log[at:]).size
	written := len(bytes.TrimRight(log[:min(end+logEntryMax, len(log))], "\x00"))
	switch next := nextLogEntry(log, at, written); {
	case end == at:
		end = at + logEntryMax
	case next < min(end, written): // its size is wrong, and takes in the entries that follow
		end = next
	case written < end: // killed while it was written
		return true
	}
	for from := at; from < min(end, len(log)); from = (from/sector + 1) * sector {
		if zeros(from, min(end, (from/sector+1)*sector)) { // not written yet, or the end
			return true
		}
	}
	return at == len(log)
}

// salvageLog calls fn for the rows in a log that can be read.
func salvageLog(log []byte, fn func(rowVersion)) (found Damage) {
	end := len(bytes.TrimRight(log, "\x00"))
	for at := logHead; at < end; {
		if e := readLogEntry(log[at:]); e.good {
			visitRow(e.key, e.value, log[at], fn)
			at += e.size
			continue
		}
		next := nextLogEntry(log, at, end)
		found.Rubble, found.Commits = append(found.Rubble, bytes.Clone(log[at:next])), true
		if sum := at + readLogEntry(log[at:]).size - crc32.Size; sum > at {
			found.addMended(log[at:sum], binary.BigEndian.Uint32(log[sum:]))
		}
		at = next
	}
	return found
}

// nextLogEntry returns where the entries continue after a bad one, or end. If its head is damaged, they are searched for. A value may
// look like entries, so these have to reach the end of the log, or to go on for longer than a value can.
func nextLogEntry(log []byte, bad, end int) int {
	if next := bad + readLogEntry(log[bad:]).size; next > bad && next < end && readLogEntry(log[next:]).good {
		return next
	}
	for at := bad + 1; at < end; {
		run := at
		for e := readLogEntry(log[run:]); e.good && run-at < valueLogFrom; e = readLogEntry(log[run:]) {
			run += e.size
		}
		if run >= end || run-at >= valueLogFrom {
			return at
		}
		at = max(run, at+1)
	}
	return end
}

// eachLog calls fn with the content of each of badger's logs in dir.
func eachLog(dir string, fn func(name string, log []byte) error) error {
	return eachLogFile(dir, func(file string) error {
		return withFile(file, func(log []byte) error { return fn(filepath.Base(file), log) })
	})
}

func eachLogFile(dir string, fn func(file string) error) error {
	for _, pattern := range []string{"*.mem", "*.vlog"} {
		files, err := fs.Glob(os.DirFS(dir), pattern)
		if err != nil {
			return err
		}
		for _, name := range files {
			if err := fn(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// withFile calls fn with the content of a file. It is mapped, not read: most of a log is a hole.
func withFile(name string, fn func(data []byte) error) error {
	if written, err := hasContent(name); err != nil || !written { // an empty file cannot be mapped
		return err
	}
	f, err := z.OpenMmapFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close(-1) //nolint:errcheck // only read
	return fn(f.Data)
}
