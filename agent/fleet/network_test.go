package fleet_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

// network is the four members of fake.Policy, whose responders answer each other. It is for virtual time.
type network struct{ all map[string]*member }

// member is a host of a network. It is its own store of copies, and its own connection to the others.
type member struct {
	host
	fake.Network
	net *network

	copies      []crdtstore.Copy // in the order of values
	from        time.Time        // it holds nothing before
	away, hangs bool
	asked       atomic.Int64 // versions
}

func newNetwork(t *testing.T) *network {
	n := &network{all: map[string]*member{}}
	for _, name := range []string{"web1", "web2", "db1", "db2"} {
		m := &member{net: n}
		m.host = newHost(t, m)
		m.own.Self, _ = m.store.InForce.KeyOf(name)
		m.own.Now, m.own.Leaver, m.own.Copies, m.own.Holders, m.own.Departure = time.Now, leaver{}, m, m, &fleet.Departure{}
		m.Querier = fleet.NewQuerier(m.own, name, "test", kv.New(t.Context(), kv.Options{Store: m.store, Self: m.own.Self, Now: time.Now}))
		n.all[name] = m
	}
	return n
}

type leaver struct{}

func (leaver) Leave(context.Context) error         { return nil }
func (leaver) CompactToLeave(context.Context) bool { return false }

func (n *network) keys(names ...string) (keys []record.PublicKey) {
	for _, name := range names {
		keys = append(keys, n.all[name].own.Self)
	}
	return keys
}

// values returns so many live values. The version of number i has the time i+1.
func values(count int, holders []record.PublicKey) []crdtstore.Copy {
	copies := make([]crdtstore.Copy, count)
	for i := range copies {
		copies[i] = crdtstore.Copy{Path: fmt.Sprint("/v/", i), Live: true, Own: 1, Holders: holders}
		copies[i].Version.HLC = record.HLC(i + 1)
	}
	return copies
}

func (m *member) stays() bool { return m.own.Holds(record.PublicKey{}, progress.HoldsQuestion{}).Stays }

func (m *member) Holding(_ record.PublicKey, _ time.Time, of []record.Want) (held []bool, _ error) {
	m.asked.Add(int64(len(of)))
	for _, w := range of {
		held = append(held, int(w.Version.HLC) <= len(m.copies) && !time.Now().Before(m.from))
	}
	return held, nil
}

func (m *member) Copies(_ context.Context, fn func(crdtstore.Copy) error) (err error) {
	for _, c := range m.copies {
		err = errors.Join(err, fn(c))
	}
	return err
}

func (m *member) LastCopies(ctx context.Context, _, _ int, fn func(crdtstore.Copy) error) error {
	return m.Copies(ctx, fn)
}

func (*member) Withdrawn(context.Context, func(crdtstore.Copy) error) error { return nil }
func (*member) CountWithdrawn() int                                         { return 0 }
func (*member) EraseWithdrawn(context.Context, []record.Want) error         { return nil }
func (*member) Dial(record.PublicKey) func()                                { return func() {} }

func (m *member) Peers() (peers []*apiv1.Peer) {
	for name, other := range m.net.all {
		if other != m {
			peers = append(peers, &apiv1.Peer{PeerId: other.own.Self.String(), Alias: name, Connected: !other.away})
		}
	}
	return peers
}

// reach takes a millisecond to get to another member.
func (m *member) reach(ctx context.Context, key record.PublicKey) (*member, error) {
	other := m.net.all[m.store.InForce.Alias(key)]
	switch {
	case other.away:
		return nil, p2p.ErrNotConnected
	case other.hangs:
		pause.For(ctx, 5*time.Second)
		return nil, errors.New("no answer in time")
	}
	pause.For(ctx, time.Millisecond)
	return other, ctx.Err()
}

func (m *member) Holds(ctx context.Context, key record.PublicKey, q progress.HoldsQuestion) (progress.HoldsAnswer, error) {
	other, err := m.reach(ctx, key)
	if err != nil {
		return progress.HoldsAnswer{}, err
	}
	return other.own.Holds(m.own.Self, q), nil
}

func (m *member) Report(ctx context.Context, key record.PublicKey) ([]byte, error) {
	other, err := m.reach(ctx, key)
	if err != nil {
		return nil, err
	}
	return other.own.Report(m.own.Self), nil
}

// Follow finds every version stored on a member that is there.
func (m *member) Follow(ctx context.Context, key record.PublicKey, of []progress.PathVersion, _ progress.Stage) (progress.Progress, error) {
	if _, err := m.reach(ctx, key); err != nil {
		<-ctx.Done()
		return progress.Progress{}, err
	}
	return progress.Progress{Of: slices.Repeat([]progress.Reached{{Stage: progress.StageStored}}, len(of))}, nil
}
