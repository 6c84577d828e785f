package disk

import (
	"bytes"
	"encoding/binary"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/klauspost/compress/snappy"
	"google.golang.org/protobuf/proto"
)

// A table is its blocks, one behind the other, and then an index of them:
//
//	table = block* index size-of-index(u32) checksum size-of-checksum(u32)
//	block = row* offset(u32)* count(u32) checksum size-of-checksum(u32)
//	row   = shared(u16) rest(u16) rest-of-the-key value
//
// A key shares its beginning with the first key of the block. Offsets and the head of a row have the byte order of the host. Older
// stores have compressed blocks.

const (
	rowHead     = 4
	maxChecksum = 16 // bytes
)

// salvageTable calls fn for the rows of a table that can be read.
func salvageTable(data []byte, fn func(rowVersion)) (found Damage) {
	raw := indexOf(data)
	if raw == nil {
		return Damage{Rubble: [][]byte{bytes.Clone(salvageWithoutIndex(data, fn))}, Commits: !endsLikeIndex(data)}
	}
	index := fb.GetRootAsTableIndex(raw, 0)
	var at fb.BlockOffset
	for i := range index.OffsetsLength() {
		index.Offsets(&at, i)
		block := data[min(int(at.Offset()), len(data)):min(int(at.Offset()+at.Len()), len(data))]
		if readBlock(block, fn) {
			continue
		}
		if plain, err := snappy.Decode(nil, block); err == nil {
			if readBlock(plain, fn) {
				continue
			}
			found.Rubble = append(found.Rubble, plain)
		}
		found.Rubble = append(found.Rubble, bytes.Clone(block))
		body, sum := cutChecksum(block)
		found.addMended(body, uint32(sum.GetSum()))
	}
	return found
}

// salvageWithoutIndex reads the blocks from the beginning, so that one bit in the index does not cost the whole table. It returns what
// follows the last good one. It does not search that for more blocks: a value may look like one.
func salvageWithoutIndex(data []byte, fn func(rowVersion)) (rest []byte) {
	for end := 4; end <= len(data); end++ {
		if size := binary.BigEndian.Uint32(data[end-4:]); size > 0 && size <= maxChecksum && readBlock(data[:end], fn) {
			data, end = data[end:], 3
		}
	}
	return data
}

// cutSized splits data that ends with a part and its size. The part is nil if the size is wrong.
func cutSized(data []byte) (before, part []byte) {
	end := len(data) - 4
	if end < 0 || int64(binary.BigEndian.Uint32(data[end:])) > int64(end) {
		return nil, nil
	}
	from := end - int(binary.BigEndian.Uint32(data[end:]))
	return data[:from], data[from:end]
}

// cutChecksum splits a block or a table, which end with a checksum and its size. It returns nil if there is none.
func cutChecksum(data []byte) (before []byte, sum *pb.Checksum) {
	before, raw := cutSized(data)
	sum = new(pb.Checksum)
	if raw == nil || len(raw) > maxChecksum || proto.Unmarshal(raw, sum) != nil || sum.GetAlgo() != pb.Checksum_CRC32C {
		return nil, nil
	}
	return before, sum
}

// indexOf returns the index of a table, or nil if it does not have its checksum.
func indexOf(data []byte) []byte {
	data, sum := cutChecksum(data)
	_, index := cutSized(data)
	if len(index) == 0 || y.VerifyChecksum(index, sum) != nil {
		return nil
	}
	return index
}

// endsLikeIndex reports whether a table whose index is damaged was not cut off.
func endsLikeIndex(data []byte) bool {
	data, _ = cutChecksum(data)
	blocks, _ := cutSized(data)
	return len(blocks) > 0 && len(salvageWithoutIndex(blocks, func(rowVersion) {})) == 0
}

// readBlock calls fn for the rows of a block, and reports whether it has its checksum. Then it is as badger wrote it.
func readBlock(block []byte, fn func(rowVersion)) bool {
	body, sum := cutChecksum(block)
	if len(body) < 4 {
		return false
	}
	count := int64(binary.BigEndian.Uint32(body[len(body)-4:]))
	if count == 0 || 4*count+4 > int64(len(body)) {
		return false
	}
	rows, offsets := body[:len(body)-4-4*int(count)], body[len(body)-4-4*int(count):len(body)-4]
	if binary.NativeEndian.Uint32(offsets) != 0 || y.VerifyChecksum(body, sum) != nil {
		return false
	}
	var first, key []byte
	for ; len(offsets) > 0; offsets = offsets[4:] {
		from, end := int64(binary.NativeEndian.Uint32(offsets)), int64(len(rows))
		if len(offsets) > 4 {
			end = min(end, int64(binary.NativeEndian.Uint32(offsets[4:])))
		}
		if from+rowHead > end {
			return false
		}
		row := rows[from:end]
		shared, rest := int(binary.NativeEndian.Uint16(row)), int(binary.NativeEndian.Uint16(row[2:]))
		value := rowHead + rest + 3 // behind meta, user meta and expiry, which is 0
		if shared > len(first) || shared+rest <= 8 || value > len(row) {
			return false
		}
		key = append(append(key[:0], first[:shared]...), row[rowHead:rowHead+rest]...)
		if first == nil {
			first = bytes.Clone(key)
		}
		visitRow(key, row[value:], row[rowHead+rest], fn)
	}
	return true
}
