package feed

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestHeldRowsComeWithoutARelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Holdback
		for first := uint64(1); first < 5; first += 2 {
			h.Hold(Row{Number: first}, 2*time.Second)
			time.Sleep(time.Second)
			h.Hold(Row{Number: first + 1}, 2*time.Second)
			if got := h.Limit(first + 1); got != first-1 {
				t.Errorf("after a second, rows up to %d are free", got)
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if got := h.Limit(first + 1); got != first+1 {
				t.Errorf("after the limit, rows up to %d are free", got)
			}
		}
	})
}
