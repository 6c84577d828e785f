package disk

import (
	"crypto/rand"
	"encoding/binary"
	"testing"

	"github.com/dgraph-io/ristretto/v2/z"
)

func TestBuffersGoWithTheMemtable(t *testing.T) {
	db := openTestBadger(t, t.TempDir())
	defer db.Close() //nolint:errcheck // the test is over
	if cap(db.buffers) == 0 {
		t.Fatal("the buffers of badger were not found: check the names of the fields in buffersOf")
	}
	for range cap(db.buffers) {
		db.buffers <- z.NewAllocator(1, "test")
	}
	for i := uint64(0); len(db.buffers) > 0; i++ { // one table at a time takes one of them
		if i > 5*memtable/(1<<20) {
			t.Fatalf("after %d MB of rows badger still has %d buffers", i, len(db.buffers))
		}
		value := make([]byte, 1<<20-1)
		_, _ = rand.Read(value)
		r := NewRows()
		r.Set(binary.BigEndian.AppendUint64(nil, i), value)
		if err := db.Commit(r); err != nil {
			t.Fatal(err)
		}
	}
}
