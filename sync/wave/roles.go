package wave

import (
	"slices"
	"time"

	"syncagent/internal/progress"
)

// A pass counts only for hosts with the same definition, so a balancer does not stand in for the web servers. To the asking host, a host
// of another role is like one that tries only a part of the change: its refusal counts, and its success does not.
//
// Hosts that are like no other form one role. Only the answers of all hosts show that, so a host asks them all before it relies on a
// pass with another definition. If all definitions are the same, that never happens. If all differ in a large network, only the first
// host asks them all, and its roll says so. The others then ask without a definition, so one signed pass fits them all.

// SetDefinition gives the next Look the definition of the asking mirror. If that is unknown, any definition counts.
func (t *Turn) SetDefinition(d progress.Definition) { t.definition = d }

// AllDiffer reports whether the hosts of the roll are all like no other.
func (t *Turn) AllDiffer() bool { return t.differ }

// IsLikeNoOther reports whether the roll shows that any definition counts for this host.
func (t *Turn) IsLikeNoOther() bool { return t.differ && t.isListed(t.self) }

func (t *Turn) isListed(id ID) bool {
	_, listed := slices.BinarySearch(t.roll, id.short())
	return listed
}

// rollDiffers returns AllDiffer for the host that has called the roll.
func (t *Turn) rollDiffers() bool {
	census, listed := progress.Census{}, []progress.Definition{t.definition}
	census.Add(t.definition)
	for _, h := range t.hosts {
		census.Add(h.answer.Definition)
		if t.isListed(h.id) {
			listed = append(listed, h.answer.Definition)
		}
	}
	return !slices.ContainsFunc(listed, func(d progress.Definition) bool { return !d.Known() || census.Shared(d) })
}

// roles is what the answers so far say about the definitions of the hosts.
type roles struct {
	own      progress.Definition
	census   progress.Census
	complete bool // all hosts have answered that are likely to
}

// rolesOf returns the roles by which to count some hosts.
func (t *Turn) rolesOf(now time.Time, window []*host) roles {
	r := roles{own: t.definition, census: progress.Census{}, complete: true}
	if t.IsLikeNoOther() {
		r.own = 0
	}
	if !slices.ContainsFunc(window, func(h *host) bool { return r.own.Differs(h.answer.Definition) }) {
		return r
	}
	r.census.Add(r.own)
	for _, h := range t.hosts {
		if t.isVouched(h) { // it has signed its answer to the same definition
			r.census.Add(r.own)
			continue
		}
		r.census.Add(h.answer.Definition)
		mayAnswer := !h.away && (h.firstAsked.IsZero() || now.Sub(h.firstAsked) < before)
		if h.at.IsZero() && mayAnswer {
			r.complete = false
		}
	}
	return r
}

// includes reports whether a host with a definition has the role of the asking one.
func (r roles) includes(d progress.Definition) bool {
	return !r.own.Differs(d) || (r.complete && r.areBothUnique(d))
}

func (r roles) areBothUnique(d progress.Definition) bool {
	return !r.census.Shared(r.own) && !r.census.Shared(d)
}

// doubts reports whether the pass of a host may count once the remaining hosts have answered.
func (r roles) doubts(h *host) bool {
	d := h.answer.Definition
	return h.answer.Kind == Healthy && !h.answer.Partial && !r.includes(d) && r.areBothUnique(d)
}
