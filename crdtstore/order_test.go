package crdtstore

import (
	"slices"
	"strconv"
	"testing"

	"syncagent/internal/record"
)

// TestBlocksAreSentInAscendingHeight holds that a sync takes turns between chains: older agents need a block's links before it.
func TestBlocksAreSentInAscendingHeight(t *testing.T) {
	t.Parallel()
	_, a, b, c := three(t, 1)
	for i := range 3 {
		a.put("/a", strconv.Itoa(i))
		b.put("/b", strconv.Itoa(i))
	}
	a.pull(b)
	var heights []uint64
	err := a.Missing(t.Context(), nil, c.self, func(p record.Parcel) error {
		block, err := record.ParseBlock(p.Block)
		if err == nil {
			heights = append(heights, block.Priority)
		}
		return err
	})
	if err != nil || len(heights) != 6 || !slices.IsSorted(heights) {
		t.Errorf("heights %v, %v", heights, err)
	}
}
