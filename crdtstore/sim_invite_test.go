package crdtstore

import (
	"bytes"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// do has a host do something in a turn. False means that the power failed.
func (n *simNode) do(fn func(*apply.Turn) error) bool {
	s, r := n.store, apply.NewTask(fn)
	s.loop.Add(r)
	n.drive()
	if n.store != s {
		return false
	}
	if err := <-r.Done; err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	return true
}

// admitInvited shows a host the invitation of the invited one, if both are up. In the end the clocks are right.
func (n *simNode) admitInvited() {
	host := n.sim.nodes[n.sim.invited]
	var block []byte
	first := func(t *apply.Turn) (err error) {
		block, err = t.FirstBlock()
		return err
	}
	if n.store == nil || host.store == nil || host.store.Policy() == nil || !host.do(first) || n.store == nil {
		return
	}
	if !host.do((*apply.Turn).EndChain) || n.store == nil { // its next write begins a chain, as after a restart
		return
	}
	if err := n.store.checkFirst(host.key, block); err != nil && !n.sim.healing {
		return
	}
	n.sim.tracef("%s admits %s", n.name, host.name)
	if early := host.beginning(); early != nil && n != host { // of another chain, over another member
		n.take((n.id+1)%n.sim.invited, []record.Parcel{{Block: early}})
		n.drive()
	}
	if n.store != nil {
		n.take(host.id, []record.Parcel{{Block: block}})
		n.drive()
	}
}

// beginning returns the first block of a chain in which the host writes values.
func (n *simNode) beginning() (block []byte) {
	n.disk.rows.Scan(func(row memRow) bool {
		if row.key[0] == schema.BlockPrefix {
			b, err := record.ParseBlock(bytes.Clone(row.value))
			if err == nil && b.Origin == n.key && b.Seq == 1 && len(b.Writes) > 0 && !record.IsSighting(b.Writes[0].Slots[0].Tags) {
				block = b.Raw
			}
		}
		return block == nil
	})
	return block
}
