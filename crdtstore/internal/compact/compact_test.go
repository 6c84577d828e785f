package compact

import "testing"

func TestLargeStoreIsNotRewrittenForLittleSpace(t *testing.T) {
	const mb = 1 << 20
	for _, c := range []struct {
		dropped, size int64
		want          bool
	}{{mb, 2 * mb, false}, {10 * mb, 30 * mb, true}, {10 * mb, 1000 * mb, false}, {200 * mb, 1000 * mb, true}} {
		if got := worthReclaiming(c.dropped, c.size); got != c.want {
			t.Errorf("%d MB dropped of %d: %t", c.dropped/mb, c.size/mb, got)
		}
	}
}
