package fleet_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/internal/sys/pause"
)

// compacter is a store whose compaction takes some time.
type compacter struct {
	leaver
	takes    time.Duration
	succeeds bool
	called   bool
}

func (c *compacter) CompactToLeave(ctx context.Context) bool {
	c.called = true
	return pause.For(ctx, c.takes) && c.succeeds
}

func TestCompactionChangesNeitherDeadlineNorOutcomeOfLeave(t *testing.T) {
	for name, c := range map[string]struct {
		store compacter
		held  bool          // by another host, after three seconds
		took  time.Duration // at most
	}{
		"it fails":           {compacter{}, true, 4 * time.Second},
		"it is slow":         {compacter{takes: time.Hour}, true, 10 * time.Second},
		"nobody fetches it":  {compacter{succeeds: true}, true, 10 * time.Second},
		"the handover fails": {compacter{succeeds: true}, false, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, began := newNetwork(t), time.Now()
				m, reader := n.all["web1"], n.all["db1"]
				m.own.Leaver, m.copies = &c.store, values(1, n.keys("db1"))
				m.Querier = fleet.NewQuerier(m.own, "web1", "test", kv.New(t.Context(), kv.Options{Store: m.store, Self: m.own.Self, Now: time.Now}))
				if c.held {
					reader.copies, reader.from = values(1, nil), began.Add(3*time.Second)
				}
				_, err := m.leave(t.Context(), false)
				if took := time.Since(began); (err == nil) != c.held || c.store.called != c.held || took > c.took {
					t.Errorf("%v after %s; compacted: %t", err, took, c.store.called)
				}
			})
		})
	}
}
