package hostlock

import (
	"context"

	"golang.org/x/sync/errgroup"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// Each host keeps a value in the store that says whether it is idle, asks for a restart lock or holds it. This file asks other hosts
// which versions they show of this host's value (Answer.Asker) and of their own (Answer.Own). A host may take the lock only if all
// others show its request, and have not changed their values since it read them.

// askedAtOnce is how many hosts are asked at the same time.
const askedAtOnce = 32

// askAll returns the answer of each host, or nil for a host that gives none in time. ownPath is where this host stores its value.
func askAll(ctx context.Context, network Network, ownPath string, hosts []otherHost) map[record.PublicKey]*restartlock.Answer {
	inOrder := make([]*restartlock.Answer, len(hosts))
	var all errgroup.Group
	all.SetLimit(askedAtOnce)
	for i, h := range hosts {
		all.Go(func() error {
			inOrder[i] = ask(ctx, network, ownPath, h)
			return nil
		})
	}
	_ = all.Wait() // none fails
	byHost := make(map[record.PublicKey]*restartlock.Answer, len(hosts))
	for i, h := range hosts {
		byHost[h.key] = inOrder[i]
	}
	return byHost
}

// ask returns the answer of one host, or nil if it gives none within the few seconds that Network.Ask allows.
func ask(ctx context.Context, network Network, ownPath string, h otherHost) *restartlock.Answer {
	// The other host reports a Fault if its value may be stale, as after a restore (Locks.VouchesFor). It checks that only for a version
	// that the question names and that it has.
	p, err := network.Ask(ctx, h.key, []progress.PathVersion{{Path: ownPath}, {Path: h.path, Version: h.Version}})
	switch {
	case err != nil || len(p.Of) != 2:
		return nil
	case !p.Fault.IsZero(): // without Asker, the answer cannot confirm this host's request
		return &restartlock.Answer{Own: p.Of[1].Shown}
	}
	return &restartlock.Answer{Asker: p.Of[0].Shown, Own: p.Of[1].Shown}
}
