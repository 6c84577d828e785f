package wire

import (
	"math"
	"testing"
)

func TestHLCForSaysWhetherAWriteIsComplete(t *testing.T) {
	for _, c := range []struct{ least, plain, complete uint64 }{
		{0x10000, 0x10000, 0x10080},
		{0x1007f, 0x1007f, 0x10080},
		{0x10080, 0x10081, 0x10080},
		{0x10081, 0x10081, 0x10180},
		{0x1ffff, 0x1ffff, 0x20080},
		{math.MaxUint64, math.MaxUint64, math.MaxUint64},
	} {
		if plain, complete := HLCFor(c.least, false), HLCFor(c.least, true); plain != c.plain || complete != c.complete {
			t.Errorf("from %#x: %#x and %#x, want %#x and %#x", c.least, plain, complete, c.plain, c.complete)
		}
	}
}
