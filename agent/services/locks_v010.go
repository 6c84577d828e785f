//go:build linux && !client

package services

import "syncagent/internal/holdup"

// reason returns Reason, also from a report that a follower of 0.10.0 has written.
func (e *waitError) reason() holdup.Reason {
	if e.Reason.IsZero() {
		return holdup.ParseWaitV010(e.Why)
	}
	return e.Reason
}
