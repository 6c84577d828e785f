package wave

import (
	"cmp"
	"slices"
	"time"

	"syncagent/internal/holdup"
)

const (
	settle      = time.Second     // a change is looked at for so long before anybody takes it
	giveUpAfter = 5 * time.Minute // how long a host may be gone, or be at it, before the others continue without it
	idle        = time.Minute     // how long a host may leave its turn unused: its files may not follow the store
	many        = 20              // one refusal among so many hosts that are healthy stops nobody who comes later
	lookBeyond  = 2               // so many waiting hosts mark the end of those that have the change
)

// AskHeld is how often a host asks about a change that is held, and how often it asks its guide.
const AskHeld = 15 * time.Second

// askTrying returns how soon a host is asked again that has been trying a change for some time.
func askTrying(since time.Duration) time.Duration {
	return min(max(since/4, time.Second), 5*time.Second)
}

// state is another host that takes part, as the asking one sees it.
type state struct {
	id      ID
	kind    Kind          // Away: it may have the change
	since   time.Duration // for how long it is known to be of that kind
	partial bool          // see Answer
	began   bool          // it has taken the change, was about to, or may have while this host was away, and has not passed it yet
	idle    bool          // it waits, but not for its turn
	lost    bool          // another host is to take its place, whatever its kind
	hosts   int           // see Answer
	urgent  bool          // see Turn.SetExpiring
	fault   string
}

// awayTooLong reports whether the others continue without a host that is away.
func (h *state) awayTooLong() bool {
	return h.since >= giveUpAfter || h.urgent && h.since >= comeBack
}

// tally sums up the hosts that were asked.
type tally struct {
	all     int // take part, with the asking host
	census  int // take part, as a host that has the change counted them; 0: none did
	healthy int // have been healthy with the change for long enough
	have    int // have it or may have it, with the healthy ones
	ahead   int // wait, and come before the asking host
	behind  int // wait, and come after it and after all that have the change
	refused int
	inDoubt bool // see roles.doubts
	paces   []Pace
	lost    []*state // will say nothing about the change, and may have suffered from it

	trying, absent, next, refusal *state // the host to name for each reason to wait
}

// count tallies hosts, which are in their order.
func count(hold time.Duration, self ID, others []state) tally {
	t := tally{all: 1}
	passed := func(h *state) bool { return h.kind == Healthy && h.since >= hold }
	for i := range others {
		if h := &others[i]; passed(h) && !h.partial {
			t.healthy++
		}
	}
	for i := range others {
		h := &others[i]
		earlier := compare(h.id, self) < 0
		switch {
		case h.lost:
			t.lost = append(t.lost, h)
			continue
		case h.kind == Away && !earlier && !h.began: // it has not had its turn, unless it was seen to go first, as with a repair
			continue
		case h.kind == Away && h.awayTooLong(), h.kind == Tries && h.since >= giveUpAfter+hold: // a probe takes the hold
			t.lost = append(t.lost, h)
			continue
		case !h.partial:
			t.all++
		case h.kind != Refused && (passed(h) || t.healthy > 0): // it only keeps a second host from being first at the same time
			continue
		}
		switch h.kind {
		case Waits:
			switch {
			case h.idle:
			case earlier:
				t.ahead++
				t.next = cmp.Or(t.next, h)
			default:
				t.behind++
			}
			continue
		case Refused:
			t.refused++
			t.refusal = cmp.Or(t.refusal, h)
			continue
		case Away:
			t.absent = h
		case Tries:
			t.trying = h
		case Healthy:
			if !h.partial {
				t.census = max(t.census, h.hosts)
			}
			if !passed(h) && (t.trying == nil || t.trying.kind == Healthy && h.since < t.trying.since) { // the last one to pass
				t.trying = h
			}
		}
		t.have++
		t.behind = 0
	}
	return t
}

// decide says whether the asking host may take a change.
func (t *tally) decide(steps Steps, hold time.Duration) Verdict {
	hosts := max(t.all, t.census)
	step, allowed := steps.current(t.healthy, hosts)
	v := t.verdict(t.have+t.ahead < min(allowed, t.allowedByPaces(hosts)), hold)
	v.Step, v.Hosts = step+1, hosts
	return v
}

// verdict says whether the asking host takes a change, or why it waits. Room says that the present step allows one more host.
// A refusal stops the change unless there are `many` healthy hosts for each one. Too many lost hosts stop it too. Otherwise a host
// without room waits, and the reason names a host that has the change, may have it, or is next, if there is one.
func (t *tally) verdict(room bool, hold time.Duration) Verdict {
	switch {
	case t.refused*many > t.healthy:
		why := holdup.Reason{Kind: holdup.WaitStopped, Cause: t.refusal.fault}
		return Verdict{Held: true, Again: AskHeld, Who: t.refusal.id, Why: why}
	case (room || t.have == 0) && len(t.lost) > max(1, t.healthy):
		return t.tooManyLost()
	case room:
		return Verdict{Take: true}
	case t.trying != nil && t.trying.kind == Tries:
		return Verdict{Again: askTrying(t.trying.since), Who: t.trying.id, Why: holdup.Reason{Kind: holdup.WaitTrying}}
	case t.trying != nil:
		return Verdict{Again: min(max(hold-t.trying.since, time.Second/4), askAll), Who: t.trying.id, Why: holdup.Reason{Kind: holdup.WaitSoaking}}
	case t.absent != nil:
		return Verdict{Again: 5 * time.Second, Who: t.absent.id, Why: holdup.Reason{Kind: holdup.WaitAbsent}}
	case t.next != nil:
		return Verdict{Again: 2 * time.Second, Who: t.next.id, Why: holdup.Reason{Kind: holdup.WaitNext}}
	}
	return Verdict{Again: 5 * time.Second, Why: holdup.Reason{Kind: holdup.WaitOthers}}
}

// tooManyLost is the verdict if no further host may take the place of a lost one. It names one that has given a reason, if there is any.
func (t *tally) tooManyLost() Verdict {
	h, why := t.lost[len(t.lost)-1], holdup.Reason{Kind: holdup.WaitLost}
	for _, other := range t.lost {
		if other.fault != "" {
			h, why = other, holdup.Reason{Kind: holdup.WaitStopped, Cause: other.fault}
		}
	}
	why.Lost = len(t.lost)
	return Verdict{Held: true, Again: AskHeld, Who: h.id, Why: why}
}

// settles reports whether a verdict stands without the hosts that come after the tallied ones.
func (t *tally) settles(steps Steps, v Verdict) bool {
	relative := steps.relative() || slices.ContainsFunc(t.paces, func(p Pace) bool { return p.Steps.relative() })
	switch {
	case t.healthy > 0 && t.census == 0 && relative: // the size of the step is not known
		return false
	case !v.Take:
		return t.ahead+t.behind >= lookBeyond
	case t.healthy == 0: // any host may have gone first while this one was away
		return false
	}
	return (steps.open(v.Step-1) && !t.isPaced(v.Hosts)) || t.behind >= lookBeyond
}
