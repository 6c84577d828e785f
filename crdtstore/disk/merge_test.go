package disk

import (
	"context"
	"errors"
	"testing"

	"syncagent/internal/test/testkit"
)

// TestCloseWaitsForAMerge: the store is closed while badger still merges tables for a caller that has given up.
// Close has to wait, or the merge reads unmapped memory and the process dies.
func TestCloseWaitsForAMerge(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	b := openTestBadger(t, dir)
	for generation := range 12 {
		if err := b.Commit(generationRows(generation + 1)); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := b.Reclaim(ctx); !errors.Is(err, context.Canceled) && err != nil {
		t.Fatal(err)
	}
	if err := b.Verify(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("verified for nobody: %v", err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	b = openTestBadger(t, dir)
	if err := errors.Join(showsGeneration(b, 12), b.Verify(t.Context()), b.Close()); err != nil {
		t.Error(err)
	}
}
