package git

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	gitbinary "github.com/go-git/go-git/v6/utils/binary"
)

// A repository may keep its refs in a stack of tables, which go-git cannot read. See https://git-scm.com/docs/reftable.
// A table has a header, and then blocks of sorted records. Only two refs are ever needed, so the search uses no index.

var errBadTable = errors.New("it is damaged")

// readReftables is readRef for such a repository.
func (in *Checkout) readReftables(dir, name string) (string, error) {
	dir = filepath.Join(dir, "reftable")
	list, err := readRegular(filepath.Join(dir, "tables.list"))
	if err != nil {
		return "", err
	}
	for _, file := range slices.Backward(strings.Fields(string(list))) { // the last is the newest
		file = filepath.Join(dir, filepath.Base(file))
		table, err := readRegular(file)
		if err != nil {
			return "", err
		}
		value, found, err := searchTable(table, name, in.format.Size())
		if err != nil {
			return "", fmt.Errorf("read %s: %w", file, err)
		}
		if found {
			return value, nil
		}
	}
	return "", nil
}

// searchTable returns the value of a ref in one table. It is "" if the table deletes the ref.
func searchTable(table []byte, name string, idBytes int) (value string, found bool, err error) {
	var header int // its length, which counts as part of the first block
	switch {
	case bytes.HasPrefix(table, []byte("REFT\x01")):
		header = 24
	case bytes.HasPrefix(table, []byte("REFT\x02")):
		header = 28
	default:
		return "", false, errBadTable
	}
	for ; len(table) >= header+4 && table[header] == 'r'; header = 0 {
		// A block has its type and 3 bytes of length, the records, 3 bytes for each restart point, and 2 that count those.
		first, length := header+4, int(binary.BigEndian.Uint32(table[header:])&0xffffff)
		if length < first+2 || length > len(table) {
			return "", false, errBadTable
		}
		end := length - 2 - 3*int(binary.BigEndian.Uint16(table[length-2:]))
		if end < first {
			return "", false, errBadTable
		}
		value, found, err = searchBlock(&records{Reader: bytes.NewReader(table[first:end])}, name, idBytes)
		if found || err != nil {
			return value, found, err
		}
		table = bytes.TrimLeft(table[length:], "\x00")
	}
	return "", false, nil
}

func searchBlock(r *records, name string, idBytes int) (value string, found bool, err error) {
	const deleted, direct, peeled, symref = 0, 1, 2, 3 // the kinds of record
	key := ""
	for r.Len() > 0 {
		shared, lengthAndKind := r.number(), r.number()
		if shared > len(key) {
			return "", false, errBadTable
		}
		key = key[:shared] + string(r.next(lengthAndKind>>3))
		r.number() // of the update
		switch lengthAndKind & 7 {
		case deleted:
			value = ""
		case direct:
			value = hex.EncodeToString(r.next(idBytes))
		case peeled:
			value = hex.EncodeToString(r.next(idBytes))
			r.next(idBytes)
		case symref:
			value = symbolic + string(r.next(r.number()))
		default:
			r.failed = true
		}
		if r.failed {
			return "", false, errBadTable
		}
		if key == name {
			return value, true, nil
		}
	}
	return "", false, nil
}

// records reads the fields of a block. Once it has failed, they are meaningless.
type records struct {
	*bytes.Reader
	failed bool
}

func (r *records) number() int {
	n, err := gitbinary.ReadVariableWidthInt(r)
	r.failed = r.failed || err != nil
	return max(int(n), 0)
}

func (r *records) next(n int) []byte {
	field, _ := io.ReadAll(io.LimitReader(r, int64(n))) // it is in memory
	r.failed = r.failed || len(field) < n
	return field
}
