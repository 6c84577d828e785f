package view

import (
	"slices"

	"syncagent/internal/record"
)

// Gist is what a version means for a file. The zero value stands for a version whose entry is not here.
type Gist struct {
	Known   bool
	Removal bool
	Hash    record.ID // of the value
	Private bool      // by its mode
	HasTTL  bool
	Expired bool
}

func (g Gist) sameAs(o Gist) bool {
	return g.Known && o.Known && g.Removal == o.Removal && g.Hash == o.Hash
}

func (g Gist) isPublic() bool { return g.Known && !g.Removal && !g.Private }

// Rivals has what decides which versions of a path have lost to a write of this agent that had not seen them.
type Rivals struct {
	Slots     []*Slot                  // those that the policy allows, highest first
	Late      map[record.Version]int64 // when versions arrived below an own one, Unix milliseconds
	MadeAfter int64                    // own versions up to this date were not made in this store
	Gist      func(*Slot) Gist
}

// Loss is a late version, with the last of the own versions that follow it.
type Loss struct{ Loser, Winner *Slot }

// Losses returns the conflicts, the newest first.
func (r *Rivals) Losses() (all []Loss) {
	for i, s := range r.Slots {
		if !r.isLate(s) {
			continue
		}
		winner := r.winnerOver(i)
		if winner != nil && !r.replacedByAuthor(i) && r.bringsNews(i) {
			all = append(all, Loss{s, winner})
		}
	}
	return all
}

func (r *Rivals) isLate(s *Slot) bool {
	_, late := r.Late[s.Version]
	return late
}

// winnerOver returns nil unless the next version is an own one. Another author may have seen the slot, and only its host can tell.
func (r *Rivals) winnerOver(i int) (winner *Slot) {
	for at, s := range slices.Backward(r.Slots[:i]) {
		switch {
		case s.Own && s.Version.HLC.Milli() > r.MadeAfter:
			winner = s
		case !r.isPast(at):
			return winner
		}
	}
	return winner
}

// isPast reports whether a slot was written into the history, right below an own version. It has never replaced anything.
func (r *Rivals) isPast(i int) bool {
	return i > 0 && r.Slots[i-1].Own && r.Slots[i-1].Version.HLC == r.Slots[i].Version.HLC+1
}

// replacedByAuthor reports whether the slot's author wrote the path again before the hosts met. A later write builds on the winner.
func (r *Rivals) replacedByAuthor(i int) bool {
	s := r.Slots[i]
	return slices.ContainsFunc(r.Slots[:i], func(next *Slot) bool {
		return next.Author == s.Author && (r.isLate(next) || next.Version.HLC.Milli() <= r.Late[s.Version])
	})
}

// bringsNews reports whether anything is lost with a slot. Nothing is if a later version has the same content, or if the slot only
// repeats what this agent has replaced knowingly, as a renewal or a chmod does. But a chmod that made the value private is lost if
// the value is public now.
func (r *Rivals) bringsNews(i int) bool {
	lost := r.Gist(r.Slots[i])
	same := func(s *Slot) bool { return lost.sameAs(r.Gist(s)) }
	seen := slices.DeleteFunc(slices.Clone(r.Slots[i+1:]), r.isLate)
	switch {
	case lost.Expired:
		return false
	case lost.Private && len(seen) > 0 && r.Gist(seen[0]).isPublic() && r.Gist(r.Slots[0]).isPublic():
		return true
	case slices.ContainsFunc(r.Slots[:i], same):
		return false
	case len(seen) == 0:
		return !lost.Removal
	case lost.HasTTL: // renewals continue while this agent makes one edit after the other
		return !slices.ContainsFunc(seen, same)
	}
	return !same(seen[0])
}
