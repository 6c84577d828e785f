package crdtstore

import (
	"slices"
	"time"
)

// renew has a user keep a value with a TTL alive for a while, as a backend does. Then hosts may compact, and the user tries to go back
// to moments of that time.
func (l *life) renew(n *simNode) {
	l.reconnect()
	k := l.rand.IntN(len(l.model.paths))
	if !l.policy.write[n.id][k] {
		return
	}
	path := l.model.paths[k]
	every := []time.Duration{20 * time.Minute, 20 * time.Minute, 8 * time.Hour}[l.rand.IntN(3)]
	var moments []int64 // between two writes, further from both than good clocks differ
	var value []byte
	const writes = 28
	for i := range writes {
		if i < writes-1 { // the last put repeats its value, which shows that it is a renewal
			value = l.value()
		}
		l.now += every.Milliseconds()
		op := Op{Path: path, Value: value, Expires: time.UnixMilli(l.now).Add(2*every + 90*time.Minute)}
		if i == 0 || i < 16 && l.chance(10) {
			op = l.op(path)
		}
		l.tell(n, []Op{op})
		l.settle()
		moments = append(moments, l.now+9*60_000)
	}
	l.checkPast(path, moments)
	l.wait(time.Hour)
	l.checkPast(path, moments)
}

// checkPast requires that a restore of each moment on each reader gives a renewed path the value of then, or else leaves it alive.
func (l *life) checkPast(path string, moments []int64) {
	for _, n := range l.hosts() {
		if !l.policy.read[n.id][slices.Index(l.model.paths, path)] {
			continue
		}
		for _, moment := range moments[:len(moments)-2] {
			want := l.ledger.at(path, moment).valueAt(n.store.clock.Milli())
			switch got := n.changedSince(path, moment); {
			case got.Size < 0 && l.now-moment > promisedHistory.Milliseconds():
			case got.Size < 0:
				l.failf("%s does not know what %s was at %d\n%s", n.name, path, moment, l.history(path, l.hosts()))
			case got.Deleted && got.Renewed.IsZero():
				l.failf("%s would delete %s, which is being renewed", n.name, path)
			case got.Chunks == nil && string(got.Value) != want:
				l.failf("%s would restore %.32q at %s, not %.32q\n%s", n.name, got.Value, path, want, l.history(path, l.hosts()))
			}
		}
	}
}

// at returns the last change of a path before a moment, or nil.
func (l ledger) at(path string, moment int64) *told {
	for _, t := range slices.Backward(l[path]) {
		if t.at <= moment {
			return t
		}
	}
	return nil
}

// changedSince returns what a restore of a moment would make of a path.
func (n *simNode) changedSince(path string, moment int64) (then Item) {
	snap, err := n.store.Snapshot()
	if err == nil {
		defer snap.Close()
		err = snap.Changed(path, time.UnixMilli(moment), func(i Item) error { then = i; return nil })
	}
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	return then
}
