package crdtstore

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A ledger is the model of a life: a plain map of what users wrote, in the order in which they were told that it is stored. It knows
// nothing of versions, blocks, marks or settings, so it cannot agree with a fault in the store's rules.
type ledger map[string][]*told

// told is one acknowledged change of a path.
type told struct {
	host    int
	value   string // empty: a delete
	at      int64  // true time, Unix milliseconds
	expires int64  // the same; 0: never
	reached uint   // bits of the hosts that were connected to its host since

	erased bool // an admin has erased it; a host that is cut off may still show it

	// What users saw: when each host last showed the value.
	shownAt map[int]int64
	// doubtful is set for the last change of a path if the manual promises nothing: its only copy was damaged, or a revocation went
	// back further than the history. Any earlier value may be shown then, or none.
	doubtful bool
}

// last returns the last change of a path that has reached a host, or nil.
func (l ledger) last(path string, host int) *told {
	for _, t := range slices.Backward(l[path]) {
		if t.reached>>host&1 != 0 {
			return t
		}
	}
	return nil
}

// valueAt returns what the change leaves at a time: a value, or an empty string.
func (t *told) valueAt(now int64) string {
	if t == nil || t.expires != 0 && t.expires <= now {
		return ""
	}
	return t.value
}

// permits reports whether a host may show a value at a path. An empty value stands for none.
func (l ledger) permits(path string, host int, value string, now int64) bool {
	t := l.last(path, host)
	if t == nil || !t.doubtful {
		return value == t.valueAt(now)
	}
	return value == "" || value == damagedValue || slices.ContainsFunc(l[path], func(t *told) bool { return t.valueAt(now) == value })
}

// connect notes that all hosts have met.
func (l ledger) connect() {
	for _, changes := range l {
		for _, t := range changes {
			t.reached = ^uint(0)
		}
	}
}

// saw notes what a host shows.
func (l ledger) saw(host int, values map[string]string, now int64) {
	for path, value := range values {
		for _, t := range l[path] {
			if t.value == value {
				t.shownAt[host] = now
			}
		}
	}
}

// forgetShown notes that a host has lost its history.
func (l ledger) forgetShown(host int) {
	for _, changes := range l {
		for _, t := range changes {
			delete(t.shownAt, host)
		}
	}
}

// promisedHistory is how long the manual says that a replaced value is kept, less the difference between good clocks.
const promisedHistory = 7*day - time.Hour

// revoke strikes out what a host wrote. A path is certain to fall back if the host that wrote the value before has shown it within the
// history. A delete cannot be seen, so nothing is certain for it.
func (l ledger) revoke(host int, now int64) {
	for path, changes := range l {
		fallsBack := len(changes) > 0 && changes[len(changes)-1].host == host
		changes = slices.DeleteFunc(changes, func(t *told) bool { return t.host == host })
		l[path] = changes
		for _, t := range changes {
			if t.erased { // no path falls back to it
				t.value = ""
			}
		}
		if fallsBack && len(changes) > 0 {
			t := changes[len(changes)-1]
			t.doubtful = t.doubtful || now-t.shownAt[t.host] > promisedHistory.Milliseconds()
		}
	}
}

// explain lists the changes of a path.
func (l ledger) explain(path string, now int64) string {
	var b strings.Builder
	for _, t := range l[path] {
		fmt.Fprintf(&b, "%d hours ago n%d wrote %.32q, expires %d, doubtful %v\n", (now-t.at)/3600_000, t.host, t.value, t.expires, t.doubtful)
	}
	return b.String()
}
