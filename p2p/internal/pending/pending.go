// Package pending lists the hosts that try to connect and are no members, so that an admin can admit them. Anyone can add to the
// list, so it is bounded and kept in memory only. Nothing blocks.
package pending

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/crdtstore/record"
)

const (
	forgetAfter = 2 * time.Minute // a host that waits tries at least once a minute
	maxHosts    = 100
)

// Host is a host that tries to connect and is no member.
type Host struct {
	Key   record.PublicKey
	Name  string // that it gives itself; empty: it is not known
	Addr  string // IP address
	Since time.Time
}

// Hosts is the list of hosts that wait. It is safe for concurrent use.
type Hosts struct {
	mu  sync.Mutex
	all map[record.PublicKey]*entry
}

type entry struct {
	Host
	last time.Time
}

// New returns an empty list.
func New() *Hosts {
	return &Hosts{all: map[record.PublicKey]*entry{}}
}

// Add notes that a host waits, or still waits, and returns since when. An empty name does not replace a known one.
func (w *Hosts) Add(key record.PublicKey, name, addr string) (since time.Time) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(now)
	one := w.all[key]
	if one == nil {
		if len(w.all) >= maxHosts {
			w.makeRoom()
		}
		one = &entry{Host: Host{Key: key, Since: now}}
		w.all[key] = one
	}
	one.Name, one.Addr, one.last = cmp.Or(name, one.Name), addr, now
	return one.Since
}

func (w *Hosts) expire(now time.Time) {
	maps.DeleteFunc(w.all, func(_ record.PublicKey, one *entry) bool { return now.Sub(one.last) > forgetAfter })
}

// makeRoom forgets a host of the address that has the most, so that one address cannot push out the hosts of others.
func (w *Hosts) makeRoom() {
	count := map[string]int{}
	for _, one := range w.all {
		count[one.Addr]++
	}
	var victim *entry
	for _, one := range w.all {
		if victim == nil || cmp.Or(count[one.Addr]-count[victim.Addr], victim.last.Compare(one.last)) > 0 {
			victim = one
		}
	}
	delete(w.all, victim.Key)
}

// List returns the hosts that wait, the earliest first. It forgets those that have become members.
func (w *Hosts) List(isMember func(record.PublicKey) bool) (hosts []Host) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(time.Now())
	for key, one := range w.all {
		if isMember(key) {
			delete(w.all, key) // else it waits again once it is none, though it may be off
			continue
		}
		hosts = append(hosts, one.Host)
	}
	slices.SortFunc(hosts, func(a, b Host) int { return cmp.Or(a.Since.Compare(b.Since), record.CompareKeys(a.Key, b.Key)) })
	return hosts
}
