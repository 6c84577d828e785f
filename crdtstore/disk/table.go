package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
)

// tablesOf returns the files of the tables that badger's MANIFEST names.
func tablesOf(dir string) (names []string, err error) {
	f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(dir))
	if err != nil {
		return nil, fmt.Errorf("%w: MANIFEST: %w", ErrCorrupt, err)
	}
	for id := range m.Tables {
		names = append(names, table.NewFilename(id, dir))
	}
	return names, nil
}

// verifyTable checks every block of a table against its checksum. badger takes a block with a wrong checksum for the end
// of the table: rows would be missing without an error.
func verifyTable(name string) (err error) {
	defer func() {
		if r := recover(); r != nil { // badger v4.9 asks the block that it could not read for its place
			err = fmt.Errorf("%w: a block of table %s does not have its checksum", ErrCorrupt, filepath.Base(name))
		}
	}()
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	if indexOf(data) == nil { // badger would panic in a goroutine of its own, where nobody can recover
		return fmt.Errorf("%w: table %s is cut off or overwritten", ErrCorrupt, filepath.Base(name))
	}
	t, err := parseTable(data)
	if err != nil {
		return fmt.Errorf("%w: table %s: %w", ErrCorrupt, filepath.Base(name), err)
	}
	if err := t.VerifyChecksum(); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// openTable reads a table into memory, without the rest of the DB.
func openTable(name string) (*table.Table, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return parseTable(data)
}

// parseTable opens the bytes of a table. Older stores have compressed ones, and only the MANIFEST says which. A block that is not
// compressed begins with a zero, the length that the decoder takes for an empty one: it fails.
func parseTable(data []byte) (*table.Table, error) {
	o := table.Options{Compression: options.Snappy, BlockSize: 4096, ChkMode: options.OnBlockRead}
	if t, err := table.OpenInMemoryTable(data, 1, &o); err == nil {
		return t, nil
	}
	o.Compression = options.None
	return table.OpenInMemoryTable(data, 1, &o)
}
