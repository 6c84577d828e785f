package view

import "slices"

// WrittenOnly reports whether this agent holds an entry that it wrote or relayed, and may not read.
func (r *Rules) WrittenOnly(s *Slot) bool { return s.Own && s.Has() && !r.Reads(s) }

// Replaces reports whether a higher slot replaces one that this agent may not read, once it is due. The agent never gets the higher
// entry, so the tags have to show that both have one path: anybody can put a path key below a prefix of their own.
func (r *Rules) Replaces(higher, s *Slot) bool {
	return !higher.IsVoid() && slices.Equal(higher.Tags, s.Tags) && r.Allowed(higher)
}

// successor returns the lowest due slot that replaces s, or nil. higher has the slots above s, in descending order.
func (r *Rules) successor(higher []*Slot, s *Slot) *Slot {
	for _, next := range slices.Backward(higher) {
		if r.Due(next.Version) && r.Replaces(next, s) {
			return next
		}
	}
	return nil
}
