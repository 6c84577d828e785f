package dedup

import (
	"testing"

	"syncagent/crdtstore/record"
)

func TestSeenBlocksAreBounded(t *testing.T) {
	r := New()
	for i := range 19 {
		r.Add(record.Digest{byte(i)}, "a")
	}
	if got := r.NotGossiped([]record.Digest{{1}, {200}}); len(got) != 1 || got[0] != (record.Digest{200}) {
		t.Errorf("not gossiped %v", got)
	}
	for i := range 2 * MaxBlocks {
		r.Add(record.DigestOf([]byte{byte(i), byte(i >> 8)}), "a")
	}
	if len(r.by) != MaxBlocks || len(r.order) != MaxBlocks {
		t.Errorf("%d blocks remembered, want %d", len(r.by), MaxBlocks)
	}
}
