package p2p

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// Census asks the connected members which others they are connected to. It returns these others, each with the members that have named
// it. Unlike Near it asks all of them about all members, and changes no route. A member that does not answer names nobody.
func (n *Node) Census(ctx context.Context) map[record.PublicKey][]record.PublicKey {
	q := n.querier
	others := slices.DeleteFunc(slices.Clone(q.replica.Rights().Members()), func(k record.PublicKey) bool { return k == q.self })
	question := codec.EncodeKeys(others)
	namedBy := map[record.PublicKey][]record.PublicKey{}
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(searchers)
	for _, s := range q.sessions.members() {
		all.Go(func() error {
			near := q.connectionsOf(ctx, s, question)
			mu.Lock()
			defer mu.Unlock()
			for _, k := range others {
				if near[k] {
					namedBy[k] = append(namedBy[k], s.key)
				}
			}
			return nil
		})
	}
	_ = all.Wait()
	return namedBy
}

// connectionsOf returns those of the members in a question that a connected one is connected to.
func (q *querier) connectionsOf(ctx context.Context, s *session, question []byte) map[record.PublicKey]bool {
	ctx, cancel := context.WithTimeout(ctx, waitFor(s, true))
	defer cancel()
	answer, err := q.askOnce(ctx, s, protoRelay, codec.FrameNear, question)
	if err != nil {
		return nil
	}
	keys, err := codec.ParseKeys(answer)
	q.meter.penalize(s, err)
	near := make(map[record.PublicKey]bool, len(keys))
	for _, k := range keys {
		near[k] = true
	}
	return near
}
