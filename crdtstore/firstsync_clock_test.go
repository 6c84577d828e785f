package crdtstore

import (
	"fmt"
	"testing"
	"time"
)

// After the clock was set, more versions fall due than one turn takes.
func TestFirstSyncEndsWhenAllDueValuesAreShown(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	late := n.start("a", nil)
	n.offset = time.Hour
	right := n.start("b", nil)
	late.apply(n.openPolicy())
	right.apply(n.openPolicy())
	const writes, paths = 3, 1000
	for w := range writes {
		var ops []Op
		for i := range paths {
			ops = append(ops, Op{Path: fmt.Sprintf("/%d/%d", w, i), Value: []byte("v")})
		}
		right.write(ops...)
	}
	late.pull(right)
	n.clock.advance(time.Hour)
	if _, err := late.ConcludeFirstSync(t.Context()); err != nil {
		t.Fatal(err)
	}
	if shown := late.Stats().Entries; shown != writes*paths {
		t.Errorf("it shows %d of %d values", shown, writes*paths)
	}
}
