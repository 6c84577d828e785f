package writer

import (
	"context"
	"maps"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
)

// A value may expire between being read and being copied or deleted. The agent then refuses the whole write.

// Expiries says of some operations when the value that they copy or delete expires. From then on they are left out.
type Expiries map[*apiv1.Op]time.Time

// Note records the expiry of an operation's value. The zero time means never.
func (e *Expiries) Note(op *apiv1.Op, expires time.Time) {
	if expires.IsZero() {
		return
	}
	if *e == nil {
		*e = Expiries{}
	}
	(*e)[op] = expires
}

// AddUntil is Add for a change of a value with this expiry.
func (w *Writer) AddUntil(ctx context.Context, expires time.Time, path string, size int, op *apiv1.Op) error {
	err := w.Add(ctx, path, size, op)
	w.expiries.Note(op, expires)
	return err
}

// BatchUntil is Batch for changes of values that may expire.
func (w *Writer) BatchUntil(ctx context.Context, ops []*apiv1.Op, expiries Expiries) error {
	return w.sendUnexpired(ctx, ops, expiries, true)
}

// sendUnexpired sends a write, and repeats it without the changes whose values have expired. It also leaves out those that would expire
// during the next attempt, or many expiries in a row would defeat every attempt.
func (w *Writer) sendUnexpired(ctx context.Context, ops []*apiv1.Op, expiries Expiries, complete bool) error {
	for len(ops) > 0 {
		began := time.Now()
		_, err := w.send(ctx, ops, nil, complete)
		now := time.Now()
		someExpired := slices.ContainsFunc(slices.Collect(maps.Values(expiries)), now.After)
		if !batch.Overtaken(err) || !someExpired {
			return err
		}
		horizon := now.Add(min(2*now.Sub(began), time.Second))
		ops = slices.DeleteFunc(ops, func(op *apiv1.Op) bool {
			expires, known := expiries[op]
			return known && expires.Before(horizon)
		})
		maps.DeleteFunc(expiries, func(_ *apiv1.Op, expires time.Time) bool { return expires.Before(horizon) })
	}
	return nil
}
