package view

import (
	"slices"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// A version that an order covers can stay shown, but it cannot become shown. So a host that gets the order before the floor keeps its
// value, which lingers until the path shows something else. If the policy voids the floor, nothing else will come, and Lingering says so.
//
// No rule uses the age of a floor. It may still be on its way, and mirrors would delete their files.

// Lingering says for how long a covered version has to stay, for want of a successor.
type Lingering uint8

// The answers.
const (
	UntilReplaced Lingering = iota // a version that counts may come
	UntilSynced                    // none counts, but the admission of an author may follow its write
	NoLonger
)

// LingeringOf is a pure function of a covered version with the tags of its path, and of all slots of that path. It passes over slots with
// other tags: anybody can put a path key below a prefix of their own.
func LingeringOf(v record.Version, tags []record.Tag, slots []*Slot, items *erasure.Set, r *Rules, revoked func(record.PublicKey) bool) Lingering {
	floor, _ := items.Floor(tags[len(tags)-1])
	if v.Compare(floor) >= 0 { // a single
		return NoLonger
	}
	lingering := UntilReplaced
	for _, s := range slots {
		if s.Version.Compare(floor) < 0 || !slices.Equal(s.Tags, tags) {
			continue
		}
		void := s.IsVoid()
		switch {
		case !void && r.Allowed(s):
			return UntilReplaced
		case s.Version == floor && (void || revoked(s.Author)):
			lingering = NoLonger
		case !void: // a single proves nothing: the admin saw it above a floor that counted
			lingering = max(lingering, UntilSynced)
		}
	}
	return lingering
}
