package fleet_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/acl"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// oneStranded is a snapshot with one value that a policy may strand.
type oneStranded struct {
	kv.Snapshot
	value crdtstore.StrandedValue
}

func (s oneStranded) Stranded(_ context.Context, _ *acl.Policy, fn func(crdtstore.StrandedValue) error) error {
	return fn(s.value)
}

// The value is on db1, which would lose it. db2 would keep it.
func TestG1_GuardAsksForTheVersion(t *testing.T) {
	has := values(1, nil)
	for name, c := range map[string]struct {
		prepare            func(ctx context.Context, losing, keeping *member)
		refused, confirmed bool
	}{
		"it has it":                   {func(_ context.Context, _, k *member) { k.copies = has }, false, false},
		"it has it in a second":       {func(_ context.Context, _, k *member) { k.copies, k.from = has, time.Now().Add(time.Second) }, false, false},
		"it is up to date without it": {func(context.Context, *member, *member) {}, true, true},
		"it is away":                  {func(_ context.Context, _, k *member) { k.copies, k.away = has, true }, true, false},
		"it has left":                 {func(ctx context.Context, _, k *member) { k.copies = has; _, _ = k.leave(ctx, true) }, true, false},
		"no host has it":              {func(_ context.Context, l, _ *member) { l.copies = nil }, false, false},
		"a host that has left has it": {func(ctx context.Context, l, _ *member) { _, _ = l.leave(ctx, true) }, true, true},
		"an absent host may have it":  {func(_ context.Context, l, _ *member) { l.copies, l.away = nil, true }, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				n.all["db1"].copies = has
				c.prepare(t.Context(), n.all["db1"], n.all["db2"])
				snap := oneStranded{value: crdtstore.StrandedValue{Want: record.Want{Version: has[0].Version}, Holders: n.keys("db2"), Going: n.keys("db1")}}
				_, got, err := n.all["web1"].own.Stranded(t.Context(), snap, n.all["web1"].store.InForce, true)
				if err != nil || (got.GetValues() == 1) != c.refused || got.GetConfirmed() != c.confirmed {
					t.Errorf("%v, %v", got, err)
				}
			})
		})
	}
}
