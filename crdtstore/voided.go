package crdtstore

import (
	"context"
	"slices"
	"sync"

	"syncagent/acl"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// VoidedVersion is a version that is due and allowed now, and that another policy would not allow.
type VoidedVersion struct {
	Version record.Version
	// Superseded is set if it neither wins its path nor is shown here.
	Superseded bool
	// Renewed is set if a value with a TTL has superseded it, and it has a TTL too or is no longer held.
	Renewed bool
	// WriteCounts is set if all versions of its write count now. Only then may a policy keep the write as a whole.
	WriteCounts bool
	// HiddenBy is the later version that wins its path, if that would become void too. Otherwise it is zero.
	HiddenBy record.Version
}

// VoidedVersions calls fn for every version that next would make void. That includes deletes, and versions that this agent does not hold.
// It leaves out those of registrations that end.
// It reads all slots, and does so twice if it finds any. It ends with ctx, or with an error of fn.
func (n *Snapshot) VoidedVersions(ctx context.Context, next *acl.Policy, fn func(VoidedVersion) error) error {
	var failed error
	rules := n.viewRules(&failed)
	counts := func(s *view.Slot) bool { return s.State != view.Void && rules.Due(s.Version) && rules.Allowed(s) }
	voided := func(s *view.Slot) bool { return counts(s) && !next.Allowed(s.Author, s.Tags, s.Version) }
	hasTTL := func(s *view.Slot) bool { return s.Load(n.read) == nil && s.HasTTL() }
	findPartial := sync.OnceValues(func() (map[record.ID]bool, error) { return n.partialWrites(ctx, counts) })
	return n.eachPath(ctx, func(slots []*view.Slot) error {
		if !slices.ContainsFunc(slots, voided) {
			return nil
		}
		partial, err := findPartial()
		if err != nil {
			return err
		}
		winner := winnerOf(slots, rules)
		shown := view.Resolve(slots, rules).Shown
		ended := n.endedRegistrations(slots, next)
		for _, s := range slots {
			if failed != nil || !voided(s) || slices.Contains(ended, s.Author) {
				continue
			}
			v := VoidedVersion{Version: s.Version, Superseded: s != winner && s != shown, WriteCounts: !partial[s.Version.Write]}
			v.Renewed = v.Superseded && hasTTL(winner) && (!s.Has() || hasTTL(s))
			if s != winner && voided(winner) {
				v.HiddenBy = winner.Version
			}
			failed = fn(v)
		}
		return failed
	})
}

// partialWrites returns the writes with a slot that does not count. A store has all slots of a write or none, whatever it may read.
func (n *Snapshot) partialWrites(ctx context.Context, counts func(*view.Slot) bool) (map[record.ID]bool, error) {
	writes := map[record.ID]bool{}
	err := schema.ScanSlots(n.view, nil, nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		if !counts(s) {
			writes[s.Version.Write] = true
		}
		return true, ctx.Err()
	})
	return writes, err
}
