package fleet

import (
	"context"
	"sync"
	"time"
)

// WithPolicy returns the names of the members, and whether each is known to have the policy in force here, or a later one. It does
// not look for hosts that are off, and leaves out invited ones that have stopped.
func (q *Querier) WithPolicy(ctx context.Context, patience time.Duration) (has map[string]bool) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	policy, members := q.own.Store.Policy(), q.memberPeers()
	serials := make([]uint64, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		if m.GetConnected() || q.own.Peers.Sparse() {
			all.Go(func() {
				report, _ := q.own.askReport(ctx, m.key) // without an answer, it is not known to have the policy
				serials[i] = report.GetPolicySerial()
			})
		}
	}
	all.Wait()
	has = map[string]bool{q.ownHost().GetName(): true}
	for i, m := range members {
		if m.GetConnected() || !policy.Stopped(m.key) {
			has[PeerName(m.Peer)] = serials[i] >= policy.Serial()
		}
	}
	return has
}
