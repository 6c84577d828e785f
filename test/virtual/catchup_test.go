package virtual

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"syncagent/crdtstore"
)

// TestCatchUpOfWritesLargerThanAFrame has a new member fetch writes whose entries travel in more than one frame each: all
// of them come by the first sync, and its peer is not blamed, which would be an alarm.
func TestCatchUpOfWritesLargerThanAFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 2, 0, 1)
		defer f.close()
		f.agents[0].start()
		r := rand.NewChaCha8([32]byte{}) // values that do not compress
		for write := range 12 {
			ops := make([]crdtstore.Op, 20)
			for i := range ops {
				value := make([]byte, 25_000)
				_, _ = r.Read(value)
				ops[i] = crdtstore.Op{Path: fmt.Sprintf("/many/%d/%d", write, i), Value: value}
			}
			if _, err := f.agents[0].Store.Write(context.Background(), ops); err != nil {
				t.Fatal(err)
			}
		}
		f.agents[1].start()
		if took, left := within(patience, f.differ); left != "" {
			t.Errorf("not equal after %s: %s", took, left)
		}
	})
}
