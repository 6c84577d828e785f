package incoming

import (
	"encoding/binary"
	"slices"
	"testing"

	"syncagent/internal/record"
)

var honest, hostile = record.PublicKey{1}, record.PublicKey{2}

func digest(n int) (d record.Digest) {
	binary.BigEndian.PutUint32(d[:], uint32(n))
	return d
}

// TestNobodyPushesOutWhatOthersBrought: whoever fills a cache loses his own.
func TestNobodyPushesOutWhatOthersBrought(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string][2]int{"values": {1000, 1 << 30}, "bytes": {1 << 30, 1_000_000}} {
		c := New[record.Digest, string](limit[0], limit[1])
		c.Add(honest, digest(1), "honest", 100, digest(9))
		for i := range 5000 {
			c.Add(hostile, digest(100+i), "hostile", 1000, digest(8))
		}
		if c.Len() > limit[0] || c.bytes > limit[1] || c.shares[hostile].bytes != c.bytes-100 {
			t.Errorf("%s: %d values, %d bytes, %d of them hostile", name, c.Len(), c.bytes, c.shares[hostile].bytes)
		}
		if c.Dropped != c.Added-c.Len() {
			t.Errorf("%s: %d of %d dropped, and %d are here", name, c.Dropped, c.Added, c.Len())
		}
		if got := c.After(digest(9)); !slices.Equal(got, []string{"honest"}) {
			t.Errorf("%s: the honest value is gone, there is %q", name, got)
		}
		if got := len(c.After(digest(8))); got != c.Added-c.Dropped-1 || c.Len() != 0 || len(c.followers) != 0 || len(c.shares) != 0 {
			t.Errorf("%s: %d hostile values came back, and %d are left, with %d lists", name, got, c.Len(), len(c.followers))
		}
	}
}

// TestRoots: of a chain whose beginning is missing, one block is asked for, once, and so is one that nothing is known of.
func TestRoots(t *testing.T) {
	t.Parallel()
	c := New[record.Digest, int](100, 1000)
	for i := 2; i < 50; i++ {
		c.Add(honest, digest(i), i, 1, digest(i-1))
	}
	if got := c.Roots([]record.Digest{digest(49), digest(7), digest(99), digest(1)}); !slices.Equal(got, []record.Digest{digest(1), digest(99)}) {
		t.Errorf("roots %v", got)
	}
}
