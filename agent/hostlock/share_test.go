package hostlock

import (
	"testing"
	"time"

	"syncagent/internal/record"
)

func TestG17_WhoSharesALockOnOneHost(t *testing.T) {
	t.Parallel()
	of := func(probes bool, writes ...byte) *Purpose {
		p := &Purpose{Probes: probes}
		for _, w := range writes {
			p.Writes = append(p.Writes, record.ID{w})
		}
		return p
	}
	holder := func(p *Purpose) *userRecord {
		return &userRecord{state: userHolds, purpose: p, seen: time.Now().Add(time.Hour)}
	}
	failing, stopped, trial := holder(of(true, 1)), holder(of(true, 1)), holder(&Purpose{AnyWrite: true})
	failing.fails, stopped.seen, trial.trial = true, time.Time{}, true
	for _, c := range []struct {
		name    string
		holders []*userRecord
		next    userRecord
		waits   bool
	}{
		{"another write", []*userRecord{holder(of(true, 1))}, userRecord{purpose: of(false, 2)}, true},
		{"its probe would meet the other's command", []*userRecord{holder(of(false, 1))}, userRecord{purpose: of(true, 2)}, true},
		{"files in place", []*userRecord{holder(of(true))}, userRecord{purpose: of(true)}, true},
		{"a trial", []*userRecord{holder(of(true, 1))}, userRecord{trial: true, purpose: &Purpose{AnyWrite: true}}, true},
		{"a write during a trial", []*userRecord{trial, holder(of(true))}, userRecord{purpose: of(true, 2)}, true},
		{"no probe", []*userRecord{holder(of(false, 1))}, userRecord{purpose: of(false, 2)}, false},
		{"the same write", []*userRecord{holder(of(true, 1, 2))}, userRecord{purpose: of(true, 2, 3)}, false},
		{"linked by a third mirror", []*userRecord{holder(of(true, 1)), holder(of(true, 1, 2))}, userRecord{purpose: of(true, 2)}, false},
		{"a service of 0.9.0", []*userRecord{holder(of(true, 1))}, userRecord{purpose: &Purpose{AnyWrite: true}}, false},
		{"a repair", []*userRecord{failing}, userRecord{purpose: of(true, 2)}, false},
		{"a holder that has stopped", []*userRecord{stopped}, userRecord{purpose: of(true, 2)}, false},
		{"the services of a trial", []*userRecord{trial, holder(of(true))}, userRecord{purpose: of(true)}, false},
	} {
		l := &lock{users: append(c.holders, &c.next)}
		if got := l.keepsOut(&c.next); got != c.waits {
			t.Errorf("%s: it waits: %t", c.name, got)
		}
	}
}
