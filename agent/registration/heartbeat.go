package registration

import (
	"context"
	"slices"
	"time"

	"syncagent/internal/alarmcode"
)

// beatGrace is how much longer than its TTL a heartbeat may go without a probe.
const beatGrace = 5 * time.Second

// beat is the outcome of a probe and of the renewal after it.
type beat struct {
	at        time.Time // before the first one: when the entry came
	renewed   bool
	failure   fault // zero: none
	otherRole bool  // in place of a failure of the probe, if that selects a role
	due       bool  // the next probe must not wait, and AwaitResume has not reported that
	last      renewal
}

// renewal is the last value that a heartbeat has written since the agent started. It is zero after a withdrawal.
type renewal struct {
	filled
	expires time.Time
}

// fault says why a heartbeat with this last beat is not renewed.
func (b beat) fault(ttl time.Duration) error {
	if time.Since(b.at) > ttl+beatGrace {
		return errUnprobed
	}
	if b.failure != (fault{}) {
		return b.failure
	}
	return nil
}

// Beat takes the result of a probe, and renews the heartbeat if there is no failure. OfGroups says where the entry is from.
func (r *Registry) Beat(ctx context.Context, name, failure string, ofGroups bool) (renewed bool) {
	if failure == "" {
		r.checkClock(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.heartbeat(name, ofGroups)
	if i < 0 {
		return false
	}
	v := r.settled[i]
	before := r.beats[v.entry]
	now := beat{at: time.Now(), due: before.due, last: before.last} // this probe may have begun before the next fell due
	switch {
	case v.withdrawn || v.err != nil:
	case failure != "" && v.SelectsRole:
		now.otherRole, now.last = true, renewal{}
	case failure != "":
		now.failure = fault{alarmcode.CauseProbeFails, failure}
	default:
		if expires, err := r.writeFor(ctx, v, v.TTL); err != nil {
			now.failure = fault{alarmcode.CauseUnwritten, err.Error()}
		} else {
			now.renewed, now.last = true, renewal{v.filled, expires}
		}
	}
	sameResult := before.renewed == now.renewed && before.failure == now.failure && before.otherRole == now.otherRole
	if !sameResult || before.last.path != now.last.path {
		r.changed.Notify() // for the status and the alarms, and to delete a value that has ended
	}
	r.beats[v.entry] = now
	return now.renewed
}

// heartbeat returns the index of a heartbeat in r.settled, or -1.
func (r *Registry) heartbeat(name string, ofGroups bool) int {
	return slices.IndexFunc(r.settled, func(v value) bool { return v.Name == name && v.ofGroups == ofGroups && v.TTL > 0 })
}

// follow returns the beat of a heartbeat after a look. If the host has a new name, the value moves at once, since the last probe still
// holds. It keeps its expiry, so it need not wait for the services to follow the policy. A new address has to pass the probe first.
func (r *Registry) follow(ctx context.Context, v value) beat {
	b, known := r.beats[v.entry]
	if !known || v.withdrawn {
		return beat{at: time.Now()}
	}
	i := r.heartbeat(v.Name, v.ofGroups)
	if i < 0 || v.err != nil || (r.settled[i].err == nil && r.settled[i].filled == v.filled) {
		return b
	}
	left := b.last.expires.Sub(r.o.Store.AgentTime()) // above the TTL if the clock was set back
	renamed := b.last.address == v.address && b.last.filled != v.filled && left > 0 && left <= v.TTL
	if renamed && r.put(ctx, v, b.last.expires) == nil {
		b.last.filled = v.filled
		return b
	}
	b.due = true
	r.wakeProbers()
	return b
}

// wakeProbers makes all calls of AwaitResume look at their beats.
func (r *Registry) wakeProbers() {
	close(r.woken)
	r.woken = make(chan struct{})
}

// AwaitResume returns true as soon as the probe of a heartbeat is due early: since its last Beat, its pause has ended or its value has
// changed. It returns false after limit, or when ctx ends.
func (r *Registry) AwaitResume(ctx context.Context, name string, limit time.Duration, ofGroups bool) bool {
	for over := time.After(limit); ; {
		due, next := r.takeDue(name, ofGroups)
		if due {
			return true
		}
		select {
		case <-next:
		case <-over:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// takeDue reports each early probe once. If none is due, next is closed when one may be.
func (r *Registry) takeDue(name string, ofGroups bool) (due bool, next <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := r.heartbeat(name, ofGroups)
	if i < 0 || !r.beats[r.settled[i].entry].due {
		return false, r.woken
	}
	b := r.beats[r.settled[i].entry]
	b.due = false
	r.beats[r.settled[i].entry] = b
	return true, nil
}
