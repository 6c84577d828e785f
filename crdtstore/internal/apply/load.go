package apply

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/policies"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
	"syncagent/internal/test/fault"
)

// load reads what the apply loop keeps in memory, or makes a new store.
func (l *Loop) load() error {
	if err := schema.Upgrade(l.DB, l.Network, l.Clock.Milli()); err != nil {
		return err
	}
	l.Chunks.Forget() // of a damaged store that was tried before
	v := l.DB.View()
	defer v.Close()
	id, found, err := schema.ReadIdentity(v, l.Network)
	if err != nil {
		return err
	}
	set, surplus, err := policies.Load(l.Network, l.Pins, l.Floor, schema.StoredPolicies(v))
	if err != nil {
		return err
	}
	l.policies = set
	if found {
		err = l.loadRows(v, id)
	} else {
		l.setChains(chain.New())
	}
	if err != nil {
		return err
	}
	var random [8]byte
	if _, err := l.Rand.Read(random[:]); err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	l.run = binary.BigEndian.Uint64(random[:])
	if !found {
		if err := l.create(); err != nil {
			return err
		}
	}
	l.publishPolicies()
	return l.start(surplus)
}

// create makes a new store: its identity row and the genesis block, in one commit.
func (l *Loop) create() error {
	l.Created = true
	t := l.newTurn()
	defer t.view.Close()
	if err := l.newIncarnation(t.rows); err != nil {
		return err
	}
	genesis, err := l.genesis()
	if err != nil {
		return err
	}
	t.accept(genesis)
	l.counters.FeedFirst = 1
	t.rows.Set(schema.CountersKey, l.counters.Encode())
	fault.Point("create.before-commit")
	if err := l.DB.Commit(t.rows); err != nil {
		return err
	}
	fault.Point("create.after-commit")
	l.setChains(t.chains)
	return nil
}

// genesis returns the genesis block of the network.
func (l *Loop) genesis() (*record.Block, error) {
	b, err := record.ParseGenesisBlock(record.GenesisBlock(l.Network, 0), l.Network, 0)
	if err != nil {
		return nil, fmt.Errorf("make genesis block: %w", err)
	}
	return b, nil
}

// setChains sets the state of the chains for the apply loop and for all readers.
func (l *Loop) setChains(d *chain.State) {
	l.last = d
	l.Chains.Store(d)
}

// newIncarnation gives the store a new number, and notes the time.
func (l *Loop) newIncarnation(r *disk.Rows) error {
	var b [8]byte
	if _, err := l.Rand.Read(b[:]); err != nil {
		return fmt.Errorf("make incarnation: %w", err)
	}
	l.incarnation, l.born = binary.BigEndian.Uint64(b[:]), l.Clock.Milli()
	r.Set(schema.IdentityKey, schema.Identity{Version: schema.Version, Network: l.Network, Key: l.Self, Incarnation: l.incarnation}.Encode())
	r.Set(schema.BornKey, schema.U64(uint64(l.born)))
	return nil
}

// start adds a row for the new run to the change feed, so that each of its cursors names a row. It makes everything
// durable before anything leaves the host.
func (l *Loop) start(surplus []policies.ID) error {
	l.Opened = l.Clock.Milli()
	l.invitedJudged = l.Opened
	l.counters.AgentTime = l.Opened
	r := disk.NewRows()
	if l.replaced {
		if err := l.newIncarnation(r); err != nil {
			return err
		}
	}
	if err := l.addSparePolicies(r); err != nil {
		return err
	}
	l.storeSleep(r)
	if l.DB.Room() == disk.Roomy { // deletes need room, too; else a later start does it
		deletePolicies(r, surplus)
	}
	l.counters.AddFeed(r, l.run, nil)
	mark := l.policies.Fingerprint(l.Policy())
	r.Set(schema.PolicyMarkKey, mark[:])
	r.Set(schema.CountersKey, l.counters.Encode())
	fault.Point("start.before-commit")
	if err := l.DB.Commit(r); err != nil {
		return err
	}
	fault.Point("start.after-commit")
	if err := l.DB.Sync(); err != nil {
		return err
	}
	fault.Point("start.after-sync")
	l.reported.Store(l.counters.Feed)
	l.stats.Store(l.newStats())
	return nil
}

// loadRows reads an existing store.
func (l *Loop) loadRows(v disk.View, id schema.Identity) error {
	l.incarnation, l.replaced = id.Incarnation, id.Key != l.Self
	born, err := schema.Get(v, schema.BornKey)
	if err != nil {
		return err
	}
	l.born = int64(binary.BigEndian.Uint64(born))
	l.counters, err = schema.ReadCounters(v)
	if err != nil {
		return err
	}
	if err := l.loadSleep(v); err != nil {
		return err
	}
	if err := l.loadSynced(v); err != nil {
		return err
	}
	l.Clock.Set(l.counters.AgentTime)
	l.heard.Store(l.counters.AgentTime)
	if err := l.loadPolicy(v); err != nil {
		return err
	}
	if err := l.loadDAG(v); err != nil {
		return err
	}
	if err := l.loadSegments(v); err != nil {
		return err
	}
	if err := l.loadRewrite(v); err != nil {
		return err
	}
	if err := l.loadUnready(v); err != nil {
		return err
	}
	if err := l.loadOrders(v); err != nil {
		return err
	}
	if err := l.loadSlots(); err != nil {
		return err
	}
	if err := l.loadLost(v); err != nil {
		return err
	}
	if err := l.loadWithdrawn(v); err != nil {
		return err
	}
	return v.Scan([]byte{'t'}, nil, false, func(k, _ []byte) (bool, error) {
		if len(k) == 25 {
			l.wakeAt(int64(binary.BigEndian.Uint64(k[1:])))
		}
		return false, nil
	})
}

// loadPolicy puts the policy of the stored texts in force.
func (l *Loop) loadPolicy(v disk.View) error {
	judged, _, err := v.Get(schema.PolicyMarkKey)
	if err != nil {
		return err
	}
	p, err := l.Judge(l.policies.InForce(), l.policies.Texts())
	if err != nil {
		return err
	}
	if mark := l.policies.Fingerprint(p); !bytes.Equal(judged, mark[:]) {
		// The pins in the config changed since the rows were judged, or a host came or went by an invitation.
		l.counters.JudgeAnew()
	}
	if p != nil {
		l.enforce(p)
	}
	return nil
}

// loadDAG reads the state of the chains.
func (l *Loop) loadDAG(v disk.View) error {
	d, err := schema.LoadChains(v)
	if err != nil {
		return err
	}
	for id := range d.Ends {
		if d.Marks[id].Seq > 0 {
			l.showsReplaced.Store(true)
		}
	}
	l.setChains(d)
	return nil
}
