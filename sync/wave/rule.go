// Package wave decides when a host may take a change, so that a bad one stops at the first host.
//
// Every host decides for itself. It asks the others how far they are with exactly the versions that wait here, and takes them once
// enough hosts have been well with them. Nobody drives this and nothing is stored: the order of the hosts never changes, so they
// agree on who is next. The guarantee is G14 of ARCHITECTURE.md; network_test.go holds it in simulated networks.
//
// Nothing here reads a clock or the network, so nothing blocks but the question that the caller passes on.
package wave

import (
	"bytes"
	"cmp"
	"fmt"
	"time"
)

// ID gives a host its place in the order of all hosts, which must be the same everywhere.
type ID [32]byte

// Kind is how far a host is with exactly the versions that wait on the asking host.
type Kind uint8

// The kinds of answers.
const (
	Waits   Kind = iota // it has its old files, or others
	Tries               // the files are live, and its commands have not ended
	Well                // they are live, and all commands succeeded
	Refused             // its check or its command refused this change
	Apart               // it has nothing to do with these paths, or was failing before
	gone                // it was connected when the change came, and is not any more
)

const (
	settle      = time.Second     // a change is looked at for so long before anybody takes it
	giveUpAfter = 5 * time.Minute // how long a host may be gone, or be at it, before the others continue without it
	idle        = time.Minute     // how long a host may leave its turn unused: its files may not follow the store
	many        = 20              // one refusal among so many hosts that are well stops nobody who comes later
)

// Verdict is what to do about a change.
type Verdict struct {
	Take  bool
	Held  bool          // nothing changes by waiting alone
	Again time.Duration // after which to look again
	Who   ID            // whom it waits for, or who stopped it; zero: nobody in particular
	Why   string        // continues the name of that host, if there is one; empty with Take
}

// state is another host that takes part, as the asking one sees it.
type state struct {
	id    ID
	kind  Kind
	since time.Duration // from the first answer that said so to the last: the age of the last one never counts. Of gone: how long it is
	idle  bool          // it waits, though its turn has come long ago
	fault string
}

// decide says whether a host may take what has waited there for a time. Others are all that take part, in their order.
func decide(steps Steps, hold time.Duration, self ID, others []state, waited time.Duration) Verdict {
	if waited < settle {
		return Verdict{Again: settle - waited, Why: "it has just come"}
	}
	all, have, healthy, ahead := 1, 0, 0, 0 // hosts; those with the change; those well with it for long enough; those before this one that wait
	refused, lost := 0, 0
	var trying, absent, next, firstRefusal *state
	for i := range others {
		h := &others[i]
		before := bytes.Compare(h.id[:], self[:]) < 0
		switch {
		case h.kind == gone && !before: // it cannot have had its turn
			continue
		case (h.kind == gone || h.kind == Tries) && h.since >= giveUpAfter: // it will say nothing about this change
			lost++
			continue
		}
		all++
		switch h.kind {
		case Waits:
			if before && !h.idle {
				ahead++
				next = cmp.Or(next, h)
			}
			continue
		case Refused:
			refused, firstRefusal = refused+1, cmp.Or(firstRefusal, h)
			continue
		case gone:
			absent = h
		case Tries:
			trying = h
		case Well:
			if h.since >= hold {
				healthy++
			} else {
				trying = cmp.Or(trying, h)
			}
		}
		have++
	}
	free := have+ahead < steps.allowed(healthy, all)
	switch {
	case refused*many > healthy:
		return Verdict{Held: true, Again: 15 * time.Second, Who: firstRefusal.id, Why: "stopped it: " + firstRefusal.fault}
	case free && lost > max(1, healthy):
		return Verdict{Held: true, Again: 15 * time.Second, Why: fmt.Sprintf("%d hosts that may have it do not answer", lost)}
	case free:
		return Verdict{Take: true}
	case trying != nil && trying.kind == Tries:
		return Verdict{Again: time.Second, Who: trying.id, Why: "is trying it"}
	case trying != nil:
		return Verdict{Again: 2 * time.Second, Who: trying.id, Why: "has had it for a moment only"}
	case absent != nil:
		return Verdict{Again: 5 * time.Second, Who: absent.id, Why: "may have it, and does not answer"}
	case next != nil:
		return Verdict{Again: 2 * time.Second, Who: next.id, Why: "is to take it before"}
	}
	return Verdict{Again: 5 * time.Second, Why: "others are to take it before"}
}
