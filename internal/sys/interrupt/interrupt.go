// Package interrupt ends a context at a signal, and records with a type whether somebody at a terminal sent it. Guard keeps
// signals from leaving temporary files behind.
package interrupt

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
)

// ErrSignal is the cause of a context that SIGINT has ended.
var ErrSignal = errors.New("interrupted")

// Context returns a context that the first SIGINT or SIGTERM ends. The second one kills the process. Unlike with
// signal.NotifyContext, the cause tells them apart.
func Context(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	end := func(cause error) {
		signal.Stop(signals)
		cancel(cause)
	}
	go func() {
		var cause error
		select {
		case s := <-signals:
			if s == os.Interrupt {
				cause = ErrSignal
			}
		case <-ctx.Done():
		}
		end(cause)
	}()
	return ctx, func() { end(nil) }
}
