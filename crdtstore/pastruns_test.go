package crdtstore

import (
	"testing"
	"time"
)

// The value of now renews nothing yet, and the version of the moment has been dropped.
func TestAge_RestoreLeavesABackendThatHasJustRestarted(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.startWithHistory("a", 0)
	register := func() { a.write(Op{Path: "/backend", Value: []byte("1"), Expires: a.AgentTime().Add(3 * time.Minute)}) }
	moment := a.AgentTime().Add(10 * time.Minute)
	for range 40 {
		register()
		n.clock.advance(time.Minute)
	}
	a.deletePath("/backend")
	register()
	for _, when := range []string{"before", "after"} {
		if then := restored(t, a, moment); then.Renewed.IsZero() {
			t.Errorf("%s a compaction: %+v", when, then)
		}
		a.caughtUpNow()
		a.compact()
	}
}

// restored returns what a restore of a moment would make of the only path.
func restored(t *testing.T, nd *node, moment time.Time) (then Item) {
	t.Helper()
	snap := nd.snapshot()
	defer snap.Close()
	if err := snap.Changed("/", moment, func(i Item) error { then = i; return nil }); err != nil {
		t.Fatal(err)
	}
	return then
}

func TestRestoreSparesOnlyLiveValues(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		second               string // the first put has the value "key"
		ttl, between, before time.Duration
		spared               bool
	}{
		"a corrected grant":                  {second: "other", ttl: 30 * day, between: time.Minute},
		"a grant that is given again":        {second: "key", ttl: 2 * time.Hour, between: 3 * time.Hour},
		"a renewal with a long TTL":          {second: "key", ttl: day, between: time.Hour, spared: true},
		"the renewed version has expired":    {second: "key", ttl: day, between: 20 * time.Hour, before: 10 * time.Hour, spared: true},
		"a changing value that expires soon": {second: "other", ttl: time.Hour, between: time.Minute, spared: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNet(t, 1)
			a := n.startWithHistory("a", 0)
			moment := a.AgentTime()
			n.clock.advance(time.Minute)
			a.write(Op{Path: "/guest", Value: []byte("key"), Expires: a.AgentTime().Add(c.ttl)})
			n.clock.advance(c.between)
			a.write(Op{Path: "/guest", Value: []byte(c.second), Expires: a.AgentTime().Add(c.ttl)})
			n.clock.advance(c.before)
			then := restored(t, a, moment)
			if spared := !then.Renewed.IsZero(); !then.Deleted || spared != c.spared {
				t.Errorf("%+v, want spared %t", then, c.spared)
			}
		})
	}
}

// The version of the moment has been dropped, so nobody knows that the path had no lasting value then.
func TestAge_RestoreDoesNotGuessBelowAPlainValue(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.startWithHistory("a", 0)
	moment := a.AgentTime().Add(10 * time.Minute)
	for range 100 {
		a.write(Op{Path: "/backend", Value: []byte("1"), Expires: a.AgentTime().Add(3 * time.Minute)})
		n.clock.advance(time.Minute)
	}
	a.put("/backend", "for good")
	if then := restored(t, a, moment); then.Size >= 0 {
		t.Errorf("a restore would delete the value: %+v", then)
	}
}

// A certificate lasts for three hours, and each one has other content.
func TestRestoreSparesTheSuccessorOfAValueThatWasLive(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		puts          int
		every, moment time.Duration
		spared        bool
	}{
		"replaced in time":            {puts: 3, every: 2 * time.Hour, moment: time.Hour, spared: true},
		"replaced late":               {puts: 2, every: 5 * time.Hour, moment: time.Hour, spared: true},
		"no value at that moment":     {puts: 2, every: 5 * time.Hour, moment: 4 * time.Hour},
		"the first of many":           {puts: 20, every: 2 * time.Hour, moment: time.Hour, spared: true},
		"the version is not held now": {puts: 20, every: 2 * time.Hour, moment: 9 * time.Hour, spared: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNet(t, 1)
			a := n.startWithHistory("a", 0)
			moment := a.AgentTime().Add(c.every + c.moment)
			for i := range c.puts {
				n.clock.advance(c.every)
				a.write(Op{Path: "/cert", Value: []byte{byte(i)}, Expires: a.AgentTime().Add(3 * time.Hour)})
			}
			for _, when := range []string{"before", "after"} {
				then := restored(t, a, moment)
				if spared := !then.Renewed.IsZero(); !then.Deleted || spared != c.spared {
					t.Errorf("%s a compaction: %+v, want spared %t", when, then, c.spared)
				}
				a.caughtUpNow()
				a.compact()
			}
		})
	}
}
