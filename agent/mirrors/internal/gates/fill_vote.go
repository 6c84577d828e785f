package gates

import (
	"cmp"
	"maps"
	"slices"

	"syncagent/internal/record"
)

// This file chooses the files of a new directory from what other hosts run. It does no I/O. A host has a vote only on values that it
// holds back or has really run. Otherwise hosts that do not use a value would outvote the canary that is still trying it.

// witness is a host that has said which files it runs.
type witness struct {
	host     record.PublicKey
	behind   map[string]record.Version // its last good versions where they differ from the store; zero: no file
	unused   map[string]bool           // paths that other hosts hold back, and whose present value no command has seen on this one
	fails    bool                      // a command fails with the files that it has
	partial  bool                      // its mirrors cover only some of the new directory
	sameRole bool                      // it has the definition of the new directory
}

func (w witness) works() bool { return !w.fails }

// isPeer reports whether the witness works, and keeps the same files in the same way as the new directory.
func (w witness) isPeer() bool { return w.works() && w.sameRole && !w.partial }

// rank says whose word counts first. A value may be bad for one role only, and a failing host may have failed for months, for reasons
// of its own.
func (w witness) rank() (rank int) {
	if w.sameRole {
		rank += 2
	}
	if w.works() {
		rank++
	}
	return rank
}

// votesOn returns those of some paths on which the witness has a vote.
func (w witness) votesOn(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return w.unused[path] })
}

// heldBack returns the paths at which any witness is behind the store, in ascending order.
func heldBack(witnesses []witness) []string {
	paths := map[string]record.Version{}
	for _, w := range witnesses {
		maps.Copy(paths, w.behind)
	}
	return slices.Sorted(maps.Keys(paths))
}

// chooseFill returns where a new directory is to differ from the store. The best witness names the paths that are decided together, so
// that a write stays whole. Other witnesses then decide the paths that it does not use.
func chooseFill(witnesses []witness) map[string]record.Version {
	differs := map[string]record.Version{}
	for open := heldBack(witnesses); len(open) > 0; {
		witnesses = slices.DeleteFunc(slices.Clone(witnesses), func(w witness) bool { return len(w.votesOn(open)) == 0 })
		best := slices.MaxFunc(witnesses, func(a, b witness) int {
			return cmp.Or(a.rank()-b.rank(), len(a.votesOn(open))-len(b.votesOn(open)))
		})
		paths := best.votesOn(open)
		maps.Copy(differs, commonest(votes(witnesses, paths, best.rank())))
		open = slices.DeleteFunc(open, func(path string) bool { return !best.unused[path] })
	}
	return differs
}

// votes returns the states that witnesses run at some paths. One below the given rank can only vote for holding all of them back.
func votes(witnesses []witness, paths []string, rank int) (states []map[string]record.Version) {
	for _, w := range witnesses {
		state := map[string]record.Version{}
		for _, path := range paths {
			if had, held := w.behind[path]; held {
				state[path] = had
			}
		}
		knowsAll := w.rank() == rank && len(w.votesOn(paths)) == len(paths)
		holdsAll := w.works() && len(state) == len(paths)
		if knowsAll || holdsAll {
			states = append(states, state)
		}
	}
	return states
}

// commonest returns the state that most hosts run; if as many run another one, the one that is further behind the store. A host that
// has been failing alone may be far behind.
func commonest(states []map[string]record.Version) (best map[string]record.Version) {
	most := 0
	for _, state := range states {
		hosts := 0
		for _, other := range states {
			if maps.Equal(state, other) {
				hosts++
			}
		}
		if cmp.Or(hosts-most, len(state)-len(best)) > 0 {
			best, most = state, hosts
		}
	}
	return best
}
