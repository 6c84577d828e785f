package policy

import (
	"cmp"
	"maps"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
)

// Carried lines pile up over the years. This file chooses those that make way when room runs short.

// reserveLines is the room that carried lines should leave for a later `revoke --keep-all`.
const reserveLines = 1000

// lineUse says what depends on a keep line, as far as this host knows.
type lineUse int

const (
	useNone       lineUse = iota // its versions are compacted, or a rule allows them
	useSuperseded                // a host may still run one of them behind a stopped change
	useCurrent                   // a path would change without it
)

// carriedLine is a keep line of the text in force that a change takes over.
type carriedLine struct {
	keep    acl.Keep
	text    string // with its comment
	number  int    // in the text in force
	history bool   // nobody has asked for any of its versions
	use     lineUse
	hides   []acl.Keep // it must outlast these lines, or a deleted value would return
}

func (l *carriedLine) changesNoPath() bool { return l.use != useCurrent }

func (l *carriedLine) onlyHistory() bool { return l.history && l.changesNoPath() }

func (l *carriedLine) size() int { return len(l.text) + len("\r\n") }

type carriedLines map[acl.Keep]*carriedLine

// demand counts the new keep lines that a change needs.
type demand struct{ current, history int }

func (lines carriedLines) covering(v record.Version) []*carriedLine {
	both := []*carriedLine{lines[acl.Keep{Version: v}], lines[wholeWrite(v)]}
	return slices.DeleteFunc(both, func(l *carriedLine) bool { return l == nil })
}

func (lines carriedLines) keeps() []acl.Keep { return slices.Collect(maps.Keys(lines)) }

// leastUsefulFirst returns the unused lines first, and then the oldest.
func (lines carriedLines) leastUsefulFirst() []*carriedLine {
	return slices.SortedFunc(maps.Values(lines), func(a, b *carriedLine) int {
		return cmp.Or(cmp.Compare(min(a.use, useSuperseded), min(b.use, useSuperseded)), newerFirst(b.keep, a.keep))
	})
}

// hiddenBy reports whether l still has to hide another of the lines.
func (lines carriedLines) hiddenBy(l *carriedLine) bool {
	return slices.ContainsFunc(l.hides, func(k acl.Keep) bool { return k != l.keep && lines[k] != nil })
}

// weigh finds the use of each line from the effect that the change has without them. It returns what the change needs beside them.
func (lines carriedLines) weigh(e *effect) demand {
	for _, l := range lines {
		l.use = useNone
	}
	var uncovered, uncoveredCurrent []record.Version
	current := e.current()
	for _, v := range e.voided.all {
		use := useSuperseded
		if current[v.version] {
			use = useCurrent
		}
		covering := lines.covering(v.version)
		for _, l := range covering {
			l.use = max(l.use, use)
			for _, hider := range lines.covering(v.hiddenBy) {
				hider.hides = append(hider.hides, l.keep)
			}
		}
		if len(covering) > 0 {
			continue
		}
		uncovered = append(uncovered, v.version)
		if use == useCurrent {
			uncoveredCurrent = append(uncoveredCurrent, v.version)
		}
	}
	forCurrent := len(e.voided.covering(uncoveredCurrent))
	return demand{current: forCurrent, history: min(historyLines, len(e.voided.covering(uncovered))-forCurrent)}
}

// prune returns the lines that fit into a change beside its own, in the order of the text in force. It warns of the others.
func (lines carriedLines) prune(bare *change, need demand) []*carriedLine {
	r := pruner{report: bare.Report, lines: lines, own: len(bare.next.Keeps) + need.current, size: len(bare.text) + need.current*markedLineSize}
	for _, l := range lines {
		r.size += l.size()
		if l.onlyHistory() {
			r.history++
		}
	}
	short := func() bool { return r.lacksRoom(need.history + reserveLines) }
	full := func() bool { return r.lacksRoom(0) }
	forHistory := historyCeiling - r.own
	displacesHistory := func() bool { return need.history > 0 && forHistory > 0 && r.history+need.history > forHistory }

	r.remove((*carriedLine).onlyHistory, func() bool { return short() || displacesHistory() },
		"the oldest history, which `syncagent restore` may no longer bring back")
	if short() { // free half of the policy, so that the next change is not short again
		r.remove(func(l *carriedLine) bool { return l.use == useNone }, func() bool { return short() || r.lacksRoom(acl.MaxKeeps/2) },
			"versions that this host no longer has, or that a rule allows")
	}
	r.remove((*carriedLine).changesNoPath, full, prunedSuperseded)
	if full() { // all of them go, because --keep may need fewer lines if it takes whole writes
		r.remove(func(*carriedLine) bool { return true }, func() bool { return true }, "current values, which need --keep again")
	}
	return slices.SortedFunc(maps.Values(lines), func(a, b *carriedLine) int {
		return cmp.Or(cmp.Compare(a.number, b.number), newerFirst(a.keep, b.keep))
	})
}

// splitOrPrune is split, but prunes the carried lines if their parts do not fit: a line that is not in the file must not block the removal
// of a right. The admin then decides about all of their values, by --keep or --drop.
func (s surplusLines) splitOrPrune(p *change, voided []voidedVersion, going map[record.Version]bool) error {
	err := s.split(p, voided, going)
	if api.CodeOf(err) != api.CodeTooLarge {
		return err
	}
	ended := s.ending(voided, going)
	pruned := slices.DeleteFunc(slices.Clone(p.carried.keeps), func(k acl.Keep) bool { return ended[k] == nil })
	if len(pruned) == 0 {
		return err
	}
	if err := p.removeKeeps(pruned); err != nil {
		return err
	}
	for _, k := range pruned {
		delete(s, k)
	}
	p.warnOfPruned(len(pruned), "writes of which only a part would stay; all of their values need --keep again")
	return s.split(p, voided, going)
}

const prunedSuperseded = "superseded versions; a host that still runs one of them behind a stopped change loses that file"

func (r *Report) warnOfPruned(lines int, what string) {
	r.warn("the policy is short of room, so this prunes %s for %s", api.Counted(lines, "`keep` line"), what)
}

// markedLineSize is the size of a keep line for the history, in bytes.
var markedLineSize = len("keep       \r\n") + len(acl.Keep{}.String()) + len(surplusMark)

// pruner tracks the room in a text while carried lines leave it.
type pruner struct {
	report  *Report
	lines   carriedLines
	own     int // keep lines of the file, and those that its current values need
	history int // of the carried lines
	size    int // of the text with all lines, in bytes
}

// lacksRoom reports whether the text cannot take so many more lines. Half of spareText is left for the lines that signing adds; the
// other half lets a policy pass that --keep-all has filled.
func (r *pruner) lacksRoom(more int) bool {
	return r.own+len(r.lines)+more > acl.MaxKeeps || r.size+more*markedLineSize > acl.MaxText-spareText/2
}

// remove takes out matching lines for as long as that is needed.
func (r *pruner) remove(matches func(*carriedLine) bool, needed func() bool, what string) {
	candidates := r.lines.leastUsefulFirst()
	for _, l := range candidates {
		if r.lines.hiddenBy(l) || !matches(l) || !needed() {
			continue
		}
		delete(r.lines, l.keep)
		r.size -= l.size()
		if l.onlyHistory() {
			r.history--
		}
	}
	if n := len(candidates) - len(r.lines); n > 0 {
		r.report.warnOfPruned(n, what)
	}
}
