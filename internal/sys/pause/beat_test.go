package pause

import (
	"context"
	"slices"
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

func TestSlowLoopSkipsBeatsAndEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := <-Beat(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5500*time.Millisecond)
		defer cancel()
		var got []time.Duration
		for now := range Beats(ctx, time.Second) {
			got = append(got, now.Sub(first))
			time.Sleep(1300 * time.Millisecond)
		}
		if !slices.Equal(got, []time.Duration{time.Second, 3 * time.Second, 5 * time.Second}) {
			t.Errorf("the beats come after %s", got)
		}
	})
}
