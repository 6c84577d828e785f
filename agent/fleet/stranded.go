package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// strandedPatience is how long the guard of a policy change waits for hosts that are connecting, or fetching values.
const strandedPatience = 2 * time.Second

// Stranded counts the values that may end up on no member under another policy. Unread are those that no host could keep, and
// undelivered those that no remaining host confirms. Without ask, no host is asked and undelivered is nil.
func (o Responder) Stranded(ctx context.Context, snap kv.Snapshot, next *acl.Policy, ask bool) (unread, undelivered *apiv1.Stranded, err error) {
	unread = &apiv1.Stranded{}
	g := o.newGuard(ctx, next)
	list := snap.Stranded
	if ask && o.removesHider(ctx, next) {
		list, g.hiderGoes = snap.StrandedOrWithdrawn, true
	}
	err = list(ctx, next, func(v crdtstore.StrandedValue) error {
		switch {
		case len(v.Holders) == 0:
			unread.Values++
			unread.Paths = withExamples(unread.Paths, v.Path)
		case ask:
			g.going[v.Want.Version] = v.Going
			return g.staying.add(ctx, crdtstore.Copy{Want: v.Want, Path: v.Path, Holders: v.Holders})
		}
		return nil
	})
	if err != nil || !ask {
		return unread, nil, err
	}
	err = errors.Join(g.staying.flush(ctx), ctx.Err())
	return unread, g.undelivered, err
}

// removesHider reports whether a policy removes a member that says that it keeps withdrawn values. Only a member can hand them over.
func (o Responder) removesHider(ctx context.Context, next *acl.Policy) bool {
	ctx, cancel := context.WithTimeout(ctx, strandedPatience)
	defer cancel()
	var hides atomic.Bool
	var asking sync.WaitGroup
	rights := o.Store.Policy()
	for _, k := range rights.Members() {
		if next.Member(k) || rights.Stopped(k) {
			continue
		}
		asking.Go(func() {
			answer, err := o.askHolds(ctx, k, nil)
			if err == nil && answer.Hides {
				hides.Store(true)
			}
		})
	}
	asking.Wait()
	return hides.Load()
}

// guard asks the hosts that would keep values whether they hold them. If none does, it asks the hosts that would lose them: a value that
// is on no host already is no reason to refuse a policy.
type guard struct {
	next        *acl.Policy
	staying     *survey
	losing      *survey
	going       map[record.Version][]record.PublicKey // of the batch of staying
	hiderGoes   bool                                  // a host that goes may have any value, hidden
	undelivered *apiv1.Stranded
}

func (o Responder) newGuard(ctx context.Context, next *acl.Policy) *guard {
	g := &guard{next: next, going: map[record.Version][]record.PublicKey{}, undelivered: &apiv1.Stranded{}}
	g.staying = o.newSurvey(strandedPatience, func(confirmed, open []crdtstore.Copy) error {
		err := g.judge(ctx, open)
		for _, c := range slices.Concat(confirmed, open) {
			delete(g.going, c.Version)
		}
		return err
	})
	g.losing = o.newSurvey(0, nil)
	return g
}

// judge counts those of the unconfirmed values that may be on a host that would lose them.
func (g *guard) judge(ctx context.Context, unconfirmed []crdtstore.Copy) error {
	nowhere := map[record.Version]bool{}
	g.losing.result = func(_, open []crdtstore.Copy) error {
		for _, c := range open {
			nowhere[c.Version] = g.losing.allAnswered(c.Holders)
		}
		return nil
	}
	for _, c := range unconfirmed {
		c.Holders = g.going[c.Version]
		if err := g.losing.add(ctx, c); err != nil {
			return err
		}
	}
	if err := g.losing.flush(ctx); err != nil {
		return err
	}
	for _, c := range unconfirmed {
		if nowhere[c.Version] && !g.hiderGoes {
			continue
		}
		u := g.undelivered
		u.Values++
		u.Paths, u.Readers = withExamples(u.Paths, c.Path), withHosts(u.Readers, c.Holders, g.next)
		u.Confirmed = u.Confirmed || g.staying.allAnswered(c.Holders)
	}
	return nil
}
