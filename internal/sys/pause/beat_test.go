package pause

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsShareTheirBeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := <-Beat(5 * time.Second)
		time.Sleep(300 * time.Millisecond)
		ForBeat(t.Context(), time.Second)
		if after := time.Since(first); after != time.Second {
			t.Errorf("the next beat comes after %s", after)
		}
	})
}
