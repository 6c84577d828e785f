package git

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v6/plumbing/format/index"
)

// A split index has only the changes to a shared index. Its extension "link" has the ID of that index, then a bitmap of the entries
// that are deleted, and one of those that are replaced. The replacements come first among the changes, and have no names.
// See https://git-scm.com/docs/gitformat-index, which go-git does not implement this far.

var errBadLink = errors.New("it does not fit its shared index")

// mergeShared returns all entries of a split index, given its own entries and its bytes.
func (in *Checkout) mergeShared(changes entries, data []byte) (entries, error) {
	name, bitmaps := in.findLink(data)
	if name == "" {
		return nil, errors.New("it has an unknown extension, or its shared index is gone")
	}
	data, err := readRegular(name)
	if err != nil {
		return nil, err
	}
	all, err := in.decodeIndex(data)
	if err != nil {
		return nil, err
	}
	deleted, bitmaps, err := readBitmap(bitmaps, len(all))
	if err != nil {
		return nil, err
	}
	replaced, _, err := readBitmap(bitmaps, len(all))
	if err != nil || len(replaced) > len(changes) {
		return nil, errBadLink
	}
	for n, at := range replaced {
		changes[n].Name = all[at].Name
		all[at] = changes[n]
	}
	for _, at := range deleted {
		all[at] = nil
	}
	all = slices.DeleteFunc(all, func(e *index.Entry) bool { return e == nil })
	return append(all, changes[len(replaced):]...), nil
}

// findLink returns the shared index whose ID the bytes of a split index have, and the rest of that extension.
func (in *Checkout) findLink(data []byte) (name string, bitmaps []byte) {
	files, _ := os.ReadDir(in.gitDir) // the caller reports that none was found
	for _, f := range files {
		digits, isShared := strings.CutPrefix(f.Name(), "sharedindex.")
		id, err := hex.DecodeString(digits)
		if !isShared || err != nil {
			continue
		}
		const headerBytes = 8 // the extension's name and length
		at := bytes.Index(data, id)
		if at < headerBytes || !bytes.HasPrefix(data[at-headerBytes:], []byte("link")) {
			continue
		}
		end := at + int(binary.BigEndian.Uint32(data[at-4:]))
		if at+len(id) <= end && end <= len(data) {
			return filepath.Join(in.gitDir, f.Name()), data[at+len(id) : end]
		}
	}
	return "", nil
}

// readBitmap returns the positions that an EWAH bitmap sets, which must be less than limit, and the data that follows it.
// The bitmap has a header, words of 64 bits, and a trailer. Its words alternate between one marker and the literal words that
// the marker counts. A marker also stands for a run of words whose bits are all equal.
func readBitmap(data []byte, limit int) (set []int, rest []byte, err error) {
	const headerBytes, wordBytes, trailerBytes = 8, 8, 4
	if len(data) == 0 { // git may leave out empty bitmaps
		return nil, nil, nil
	}
	if len(data) < headerBytes {
		return nil, nil, errBadLink
	}
	end := headerBytes + wordBytes*int(binary.BigEndian.Uint32(data[4:]))
	if end < headerBytes || end+trailerBytes > len(data) {
		return nil, nil, errBadLink
	}
	position := 0
	add := func(word uint64) {
		for bit := range 64 {
			if word>>bit&1 == 1 {
				set = append(set, position+bit)
			}
		}
		position += 64
	}
	var literals uint64
	for chunk := range slices.Chunk(data[headerBytes:end], wordBytes) {
		word := binary.BigEndian.Uint64(chunk)
		if literals > 0 {
			literals--
			add(word)
			continue
		}
		literals = word >> 33
		for range uint32(word >> 1) {
			if position > limit {
				return nil, nil, errBadLink
			}
			add(-(word & 1))
		}
	}
	if len(set) > 0 && set[len(set)-1] >= limit {
		return nil, nil, errBadLink
	}
	return set, data[end+trailerBytes:], nil
}
