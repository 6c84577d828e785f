package fleet

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/p2p"
)

const (
	echoHosts   = 3                // each costs 24 KiB, and the line may be slow
	echoTimeout = 15 * time.Second // for an exchange that moves; one that does not fails after five seconds
)

// echo exchanges large packets with some of the connected hosts, and notes the outcome in them. It takes them in the order of their
// states, so those that sent no report come first.
func (q *Querier) echo(ctx context.Context, hosts []*apiv1.Host) {
	connected := map[string]bool{}
	for _, p := range q.own.Peers.Peers() {
		connected[p.GetPeerId()] = p.GetConnected()
	}
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *apiv1.Host) bool { return !connected[h.GetPeerId()] })
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	slices.SortStableFunc(hosts, func(a, b *apiv1.Host) int { return cmp.Compare(a.GetState(), b.GetState()) })
	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, h := range hosts[:min(len(hosts), echoHosts)] {
		all.Go(func() {
			key, err := record.ParsePublicKey(h.GetPeerId())
			if err == nil {
				err = q.own.Peers.Echo(ctx, key)
			}
			switch {
			case err == nil:
				h.Echo = apiv1.Echo_ECHO_PASSED
			case errors.Is(err, p2p.ErrLineBusy):
				h.Echo = apiv1.Echo_ECHO_BUSY
			default:
				h.Echo = apiv1.Echo_ECHO_FAILED
			}
		})
	}
	all.Wait()
}
