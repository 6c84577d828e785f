package mirrors

import (
	"testing"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

func TestWhichWritesAreComplete(t *testing.T) {
	var write writeSoFar // of one watch: no write may count for the next
	for _, c := range []struct {
		name    string
		indexes []uint16
		size    int64
		want    bool
	}{
		{"a batch", []uint16{1, 0}, 10, true},
		{"a put", []uint16{0}, 10, false},
		{"a batch with paths elsewhere", []uint16{3}, 10, true},
		{"a part of an import of many files", []uint16{999, 0}, 10, false},
		{"a part of an import of large files", []uint16{0, 1}, 2 << 20, false},
		{"the rest of an import", []uint16{0, 1, 2}, 10, true},
	} {
		for n, index := range c.indexes {
			more := n < len(c.indexes)-1
			if got := write.add(mirror.File{Version: record.Version{Index: index}, Size: c.size}, more); got != (c.want && !more) {
				t.Errorf("%s, change %d: complete is %t", c.name, n, got)
			}
		}
	}
}
