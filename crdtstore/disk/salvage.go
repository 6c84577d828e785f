package disk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/y"
)

// Damage is what could not be read of a DB.
type Damage struct {
	// Rubble has the bytes that do not have their checksum. Most of them are intact: what proves itself may be taken from them.
	Rubble [][]byte
	// Commits is true if whole commits may be lost without a trace: a log is damaged, or a table is cut off or gone.
	Commits bool
}

// rowVersion is one version of a row, as a table or a log has it. It is valid during a call only.
type rowVersion struct {
	key, value []byte
	at         uint64 // timestamp
	deleted    bool
}

// Bits of the byte that badger keeps beside a value.
const (
	isDelete   = 1 << 0
	inValueLog = 1 << 1 // the value is a place in the value log, which has the whole row once more
)

// visitRow calls fn for a row as badger stores it, with the timestamp behind the key, unless it is one of badger's own, or syncMark.
func visitRow(key, value []byte, meta byte, fn func(rowVersion)) {
	if meta&inValueLog == 0 && !bytes.HasPrefix(key, []byte("!badger!")) && !bytes.Equal(y.ParseKey(key), syncMark) {
		fn(rowVersion{key: y.ParseKey(key), value: value, at: y.ParseTs(key), deleted: meta&isDelete != 0})
	}
}

func (d *Damage) any() bool { return d.Commits || len(d.Rubble) > 0 }

// rowFiles returns the tables and logs in dir.
func rowFiles(dir string) (names []string, err error) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if isRowFile(f) {
			names = append(names, filepath.Join(dir, f.Name()))
		}
	}
	return names, err
}

// salvageFile calls fn for the rows of a table or a log that can be read. It fails only if the host lacks something.
func salvageFile(name string, fn func(rowVersion)) (Damage, error) {
	if written, err := hasContent(name); err == nil && !written && filepath.Ext(name) != ".sst" {
		return Damage{}, nil // a log that lay ready
	}
	data, whole, err := readAround(name)
	if err != nil {
		return Damage{}, fmt.Errorf("read damaged store: %w", err)
	}
	read := salvageLog
	if filepath.Ext(name) == ".sst" {
		read = salvageTable
	}
	found := read(data, fn)
	found.Commits = found.Commits || !whole
	return found, nil
}

// readAround reads a file, with zeros for the pages that the disk has lost.
func readAround(name string) (data []byte, whole bool, err error) {
	data, err = os.ReadFile(name)
	if err == nil || IsResourceError(err) {
		return data, true, err
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, false, nil //nolint:nilerr // all of it is lost
	}
	info, err := f.Stat()
	if err == nil {
		data = make([]byte, info.Size())
		const page = 4096
		for at := 0; at < len(data); at += page {
			_, _ = f.ReadAt(data[at:min(at+page, len(data))], int64(at)) // the checksums find what is missing
		}
	}
	return data, false, errors.Join(err, f.Close())
}
