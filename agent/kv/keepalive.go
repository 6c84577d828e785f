package kv

import (
	"context"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/pause"
)

// SignOfLife is how often an idle watch or connection sends something. Proxies usually end one after 30 to 60 seconds of silence.
const SignOfLife = 15 * time.Second

// watchKeptAlive is WatchTo for a caller that has sent api.KeepAliveHeader.
func (s *Service) watchKeptAlive(ctx context.Context, r *apiv1.WatchRequest, out func(*apiv1.WatchResponse) error) error {
	// answer is a lock for the messages, and for the header, which goes out with the first one. It is held while a slow caller reads.
	// A wait for a sync.Mutex would then stop the virtual clock of a test, so it is a channel.
	answer := make(chan struct{}, 1)
	send := func(m *apiv1.WatchResponse) error {
		answer <- struct{}{}
		defer func() { <-answer }()
		return out(m)
	}
	if c, chooses := ctx.Value(choiceKey{}).(choice); chooses {
		ctx = WithWhole(ctx, c.whole, func() {
			answer <- struct{}{}
			defer func() { <-answer }()
			c.refused()
		})
	}
	var alive sync.WaitGroup
	defer alive.Wait() // nothing is sent after the handler
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alive.Go(func() {
		// All watches share one wake-up. Only the first wait has the full length, so that a refusal can still set the header.
		for delay := SignOfLife; pause.For(ctx, delay); delay = pause.ToBeat(SignOfLife) {
			if send(&apiv1.WatchResponse{}) != nil {
				cancel()
			}
		}
	})
	return s.WatchTo(ctx, r, send)
}
