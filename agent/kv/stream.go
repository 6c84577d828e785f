package kv

import (
	"context"
	"fmt"

	"syncagent/crdtstore"
)

// A message of a stream is sent when it has this many bytes or entries.
const (
	StreamBytes   = 256 << 10
	StreamEntries = 1000
)

// UntilStop returns a context that also ends when the agent stops.
func (s *Service) UntilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(s.stop, func() { cancel(crdtstore.ErrClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// streamError says so when a stream was ended because the agent stops.
func streamError(ctx context.Context, err error) error {
	if err != nil && context.Cause(ctx) == crdtstore.ErrClosed { //nolint:errorlint // set by UntilStop, never wrapped
		return fmt.Errorf("agent stops: %w", crdtstore.ErrClosed)
	}
	return err
}
