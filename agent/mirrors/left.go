package mirrors

import (
	"context"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/pause"
)

// Templates do not wait to hear from a host that has left, see silence.go. The policy tells that only of invited hosts. So after
// `syncagent leave` an agent tells the members itself, and repeats that until it ends: the same host stays once its agent starts again.

const (
	sayLeftEvery = 10 * time.Second
	// leftKept is how long that counts. A connection to a host that was switched off takes up to half a minute to end.
	leftKept = time.Minute
)

// SayLeft tells the connected members that this host has left, now and for as long as Run lasts. It waits three seconds at most.
func (s *Set) SayLeft(ctx context.Context) {
	if !s.left.Swap(true) {
		s.waves.start(func(ctx context.Context) {
			for pause.For(ctx, sayLeftEvery) {
				s.SayLeft(ctx)
			}
		})
	}
	s.waves.tellConnected(ctx, wavesAsked, &apiv1.WaveQuestion{Left: true}) // a member that misses it only keeps expired values for longer
}
