package apply

import (
	"context"
	"time"

	"syncagent/internal/sys/pause"
)

// AwaitDue returns when the admissions that have come are judged, and the view has all versions that are due by now. After the clock was
// set forward, that takes many turns.
func (l *Loop) AwaitDue(ctx context.Context) error {
	now := l.Clock.Milli()
	for {
		overdue := false
		err := l.RunTask(ctx, func(*Turn) error { // admissions are judged before a task
			overdue = l.wake != 0 && l.wake <= now
			return nil
		})
		if err != nil || !overdue {
			return err
		}
		if !pause.For(ctx, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
}
