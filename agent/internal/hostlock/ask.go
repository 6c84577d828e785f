package hostlock

import (
	"context"

	"golang.org/x/sync/errgroup"

	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
)

// This file puts the question of a restart lock to other hosts: which versions does your store show of my value for the lock, and of your
// own? A host may take the lock only if all others show its request, and have not changed their values since it read them.

// askedAtOnce is how many hosts are asked at the same time.
const askedAtOnce = 32

// askAll returns the answer of each host, or nil for a host that gives none in time. The path is that of this host's value.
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

// ask returns the answer of one host, or nil if it gives none in time.
func ask(ctx context.Context, network Network, ownPath string, h otherHost) *restartlock.Answer {
	// The question names the version of the other host's value, because that host calls Locks.VouchesFor only for a version that it has.
	p, err := network.Ask(ctx, h.key, []progress.PathVersion{{Path: ownPath}, {Path: h.path, Version: h.Version}})
	switch {
	case err != nil || len(p.Of) != 2:
		return nil
	case p.Fault != "": // the host does not vouch for its value, so its answer must not confirm this host's request
		return &restartlock.Answer{Own: p.Of[1].Shown}
	}
	return &restartlock.Answer{Asker: p.Of[0].Shown, Own: p.Of[1].Shown}
}
