package pause

import (
	"testing"
	"time"

	"syncagent/internal/bubble"
)

func TestLoopsShareTheirBeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		first := <-Beat(5 * time.Second)
		time.Sleep(300 * time.Millisecond)
		ForBeat(t.Context(), time.Second)
		if after := time.Since(first); after != time.Second {
			t.Errorf("the next beat comes after %s", after)
		}
	})
}
