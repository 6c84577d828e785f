package acl

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"syncagent/internal/record"
)

// Errors of Admins.
var (
	// ErrRival means that the same keys have handed the network over twice, to different keys. One of the two may be a thief's.
	ErrRival = errors.New("rival handovers")
	// ErrNoAdmin means that no present admin key has signed a policy.
	ErrNoAdmin = errors.New("no signature by an admin key that this agent trusts")
)

// Admins are the keys whose signatures count: those that a host pins, or those to which handovers lead from there. A value never
// changes; its methods return a new one.
//
// A handover applies only to exactly the keys that it replaces, and only if it is newer than the last one. So no handover undoes the
// pinning of other keys, and none can be replayed. Of two rivals the one that was followed first stays: otherwise a replaced key could
// take the network back. A caller must therefore keep what it has followed across restarts.
type Admins struct {
	network  record.NetworkID
	keys     []record.PublicKey // ascending
	followed []Handover         // lead from the pinned keys to keys
	fixed    bool
}

// Pin returns the admins of a host that has seen no handover.
func Pin(network record.NetworkID, keys []record.PublicKey) Admins {
	return Admins{network: network, keys: sortedKeys(keys)}
}

// Fixed returns the same keys, which follow no handover.
func (a Admins) Fixed() Admins {
	a.fixed = true
	return a
}

// IsFixed reports whether the keys follow no handover.
func (a Admins) IsFixed() bool { return a.fixed }

// Pinned returns the keys before any handover, ascending. The result is read only.
func (a Admins) Pinned() []record.PublicKey {
	if len(a.followed) == 0 {
		return a.keys
	}
	return a.followed[0].From
}

// Keys returns the present admin keys, ascending. The result is read only.
func (a Admins) Keys() []record.PublicKey { return a.keys }

// Has reports whether a key is a present admin key.
func (a Admins) Has(key record.PublicKey) bool { return slices.Contains(a.keys, key) }

// Followed returns the handovers that lead from the pinned keys to the present ones. The result is read only.
func (a Admins) Followed() []Handover { return a.followed }

// Signed reports whether a present admin key has signed a policy of this network.
func (a Admins) Signed(p *Signed) bool {
	_, ok := p.SignedBy(a.network, a.keys)
	return ok
}

// Follow applies the handovers that lead on from the present keys, in their order, and ignores the others. If one is the rival of a
// handover that was followed, it returns a unchanged and an error that wraps ErrRival.
func (a Admins) Follow(chain []Handover) (Admins, error) {
	next := a
	for _, h := range a.skipHistory(chain) {
		if a.fixed || slices.ContainsFunc(next.followed, h.same) {
			continue
		}
		if slices.Equal(h.From, next.keys) && h.Time.After(next.since()) {
			if h.proven(a.network) {
				next.keys, next.followed = h.To, append(slices.Clip(next.followed), h)
			}
			continue
		}
		if first, ok := next.rivalOf(h); ok && h.proven(a.network) {
			return a, fmt.Errorf("%w: %s handed the network to %s, and also to %s", ErrRival,
				JoinKeys(h.From, ", "), JoinKeys(first.To, ", "), JoinKeys(h.To, ", "))
		}
	}
	return next, nil
}

// since returns the time of the last handover, or the zero time.
func (a Admins) since() time.Time {
	if len(a.followed) == 0 {
		return time.Time{}
	}
	return a.followed[len(a.followed)-1].Time
}

// skipHistory leaves out the handovers from before the keys were pinned. They would look like rivals where keys return, as when a spare
// was added, the host joined, and the spare was removed.
func (a Admins) skipHistory(chain []Handover) []Handover {
	if len(a.followed) == 0 {
		return chain
	}
	first := a.followed[0]
	i := max(0, slices.IndexFunc(chain, first.same))
	if then, err := Pin(a.network, first.From).Follow(chain[:i]); err != nil || !slices.Equal(then.keys, first.From) {
		return chain
	}
	return chain[i:]
}

// rivalOf returns the followed handover that replaced the same keys as h by other ones. The same command, run on both sides of a
// partition, makes no rivals.
func (a Admins) rivalOf(h Handover) (rival Handover, found bool) {
	for _, f := range a.followed {
		if !slices.Equal(f.From, h.From) {
			continue
		}
		if slices.Equal(f.To, h.To) {
			return Handover{}, false
		}
		rival, found = f, true
	}
	return rival, found
}

// Accept follows the handovers in a policy, and checks that one of the resulting keys has signed it. With an error, which wraps ErrRival or
// ErrNoAdmin, it returns a unchanged.
func (a Admins) Accept(p *Signed) (Admins, error) {
	next, err := a.Follow(Handovers(p.Text))
	if err != nil {
		return a, err
	}
	if !next.Signed(p) {
		return a, ErrNoAdmin
	}
	return next, nil
}

// FollowAll follows the chains of texts that were accepted earlier, in any order.
func (a Admins) FollowAll(chains [][]Handover) Admins {
	for steps := -1; steps < len(a.followed); { // one chain may continue where a later one ends
		steps = len(a.followed)
		for _, chain := range chains {
			a, _ = a.Follow(chain) // a rival changes nothing
		}
	}
	return a
}

// Among is FollowAll for texts. It also returns those that count afterwards.
func (a Admins) Among(texts []*Signed) (_ Admins, counting []*Signed) {
	chains := make([][]Handover, len(texts))
	for i, p := range texts {
		chains[i] = Handovers(p.Text)
	}
	a = a.FollowAll(chains)
	return a, slices.DeleteFunc(slices.Clone(texts), func(p *Signed) bool { return !a.Signed(p) })
}

// Chain returns the handovers that the text after in must carry, so that every host can follow, however old its pinned keys are: those
// of in, which may be nil, and those that were followed here.
func (a Admins) Chain(in *Signed) []Handover {
	var earlier []Handover
	if in != nil {
		earlier = slices.DeleteFunc(Handovers(in.Text), func(h Handover) bool { return slices.ContainsFunc(a.followed, h.same) })
	}
	return append(earlier, a.followed...)
}

// Proves reports whether a text carries every handover that was followed.
func (a Admins) Proves(p *Signed) bool {
	if len(a.followed) == 0 {
		return true
	}
	chain := Handovers(p.Text)
	return !slices.ContainsFunc(a.followed, func(h Handover) bool { return !slices.ContainsFunc(chain, h.same) })
}
