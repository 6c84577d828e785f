package trigger

import (
	"context"
	"slices"
	"time"
)

// StandIn takes the place of a command's process in a simulation. Virtual time stands still while a real process runs, so only a function
// can be a slow command there. It returns what the command prints, and an error if it fails. It must return when ctx ends.
type StandIn func(ctx context.Context, args, env []string) (output []byte, err error)

type standInKey struct{}

// WithStandIn returns a context under which Command.Run calls a function and starts no process.
func WithStandIn(ctx context.Context, s StandIn) context.Context {
	return context.WithValue(ctx, standInKey{}, s)
}

// runStandIn is Run with a stand-in.
func (c Command) runStandIn(ctx context.Context, s StandIn, env []string) Result {
	start := time.Now()
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	output, err := s(limited, c.Args, slices.Concat(c.Env, env))
	r := Result{Output: output, Took: time.Since(start)}
	switch {
	case limited.Err() != nil:
		r.Exit, r.Err = -1, c.failure(ctx, true, err)
	case err != nil:
		r.Exit, r.Err = 1, c.failure(ctx, false, err)
	}
	return r
}
