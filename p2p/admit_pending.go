package p2p

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
)

const (
	forgetWaiting = 2 * time.Minute // a host that waits tries at least once a minute
	maxWaiting    = 100
)

// Waiting is a host that tries to connect and is no member.
type Waiting struct {
	Key   record.PublicKey
	Name  string // that it gives itself; empty: it is not known
	Addr  string // IP address
	Since time.Time
}

// waitingHosts lists the hosts that wait, so that an admin can admit them. Anyone can add to the list, so it is bounded and kept in
// memory only. It is safe for concurrent use.
type waitingHosts struct {
	mu  sync.Mutex
	all map[record.PublicKey]*waitingHost
}

type waitingHost struct {
	Waiting
	last time.Time
	// Its handshake has shown an invitation to this network, or none. Before the handshake both are false.
	invited, uninvited bool
}

func newWaitingHosts() *waitingHosts { return &waitingHosts{all: map[record.PublicKey]*waitingHost{}} }

// add notes that a host waits, or still waits. An empty name does not replace a known one.
func (w *waitingHosts) add(key record.PublicKey, name, addr string) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(now)
	one := w.all[key]
	if one == nil {
		if len(w.all) >= maxWaiting {
			w.makeRoom()
		}
		one = &waitingHost{Key: key, Since: now}
		w.all[key] = one
	}
	one.Name, one.Addr, one.last = cmp.Or(name, one.Name), addr, now
}

// noteInvitation notes whether the handshake of a host has shown an invitation to this network.
func (w *waitingHosts) noteInvitation(key record.PublicKey, shown bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if one := w.all[key]; one != nil {
		one.invited = shown
		one.uninvited = !shown
	}
}

// needsAdmin reports whether a host has waited for so long that only an admin can let it in. Where hosts usually have an
// invitation, it takes a handshake to tell.
func (w *waitingHosts) needsAdmin(key record.PublicKey, usuallyInvited bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	one := w.all[key]
	switch {
	case one == nil || one.invited:
		return false
	case one.uninvited:
		return time.Since(one.Since) >= joinTime
	}
	return !usuallyInvited && time.Since(one.Since) >= handshakeTime
}

// callers returns the hosts that may be members of a network, and have called within a time. For one that has called for long, the
// time is longer, since it calls less often. One without an invitation counts only at first: a member would have sent its policy by then.
func (w *waitingHosts) callers(within time.Duration) (hosts []Waiting) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, one := range w.all {
		stillCalls := time.Since(one.last) < max(within, one.last.Sub(one.Since)/4)
		if stillCalls && (!one.uninvited || time.Since(one.Since) < within) {
			hosts = append(hosts, one.Waiting)
		}
	}
	return hosts
}

func (w *waitingHosts) expire(now time.Time) {
	maps.DeleteFunc(w.all, func(_ record.PublicKey, one *waitingHost) bool { return now.Sub(one.last) > forgetWaiting })
}

// makeRoom forgets a host of the address that has the most, so that one address cannot push out the hosts of others.
func (w *waitingHosts) makeRoom() {
	count := map[string]int{}
	for _, one := range w.all {
		count[one.Addr]++
	}
	var victim *waitingHost
	for _, one := range w.all {
		if victim == nil || cmp.Or(count[one.Addr]-count[victim.Addr], victim.last.Compare(one.last)) > 0 {
			victim = one
		}
	}
	delete(w.all, victim.Key)
}

// list returns the hosts that wait, the earliest first. It forgets those that have become members.
func (w *waitingHosts) list(isMember func(record.PublicKey) bool) (hosts []Waiting) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(time.Now())
	for key, one := range w.all {
		if isMember(key) {
			delete(w.all, key) // else it waits again once it is none, though it may be off
			continue
		}
		hosts = append(hosts, one.Waiting)
	}
	slices.SortFunc(hosts, func(a, b Waiting) int { return cmp.Or(a.Since.Compare(b.Since), record.CompareKeys(a.Key, b.Key)) })
	return hosts
}

// Waiting returns the hosts that tried to connect within the last minutes and are no members, the first one first.
func (n *Node) Waiting() []Waiting {
	if !n.life.hasBegun() {
		return nil
	}
	return n.waiting.list(n.replica.Rights().Member)
}
