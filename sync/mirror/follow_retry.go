package mirror

import "time"

// retryMin and retryMax bound the delay after which what has failed is tried again.
const (
	retryMin = time.Second
	retryMax = time.Minute
)

// retries is the schedule on which a session tries again what has failed. Only a retry moves the deadline back: a pass for another
// reason, such as a foreign file or the periodic check, leaves it alone. The zero value has no failure.
type retries struct {
	due  time.Time // zero: none is planned
	done int       // since the last change of the source
}

// after takes the outcome of a pass, and returns what receives when the next retry is due. That is nil if nothing fails.
func (r *retries) after(failing bool) <-chan time.Time {
	if !failing {
		*r = retries{}
		return nil
	}
	if r.due.IsZero() {
		delay := jitter(min(retryMin<<min(r.done, 10), retryMax))
		r.due = time.Now().Add(min(delay, retryMax))
	}
	return time.After(time.Until(r.due))
}

// begin notes that the retry that was due begins.
func (r *retries) begin() { r.due, r.done = time.Time{}, r.done+1 }

// startOver returns to the shortest delay after a change of the source.
func (r *retries) startOver() {
	r.done = 0
	if time.Until(r.due) > retryMin {
		r.due = time.Time{}
	}
}
