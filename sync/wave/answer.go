package wave

import (
	"bytes"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/progress"
)

// ID gives a host its place in the order of all hosts, which must be the same everywhere.
type ID [32]byte

func compare(a, b ID) int { return bytes.Compare(a[:], b[:]) }

// Kind is how far a host is with exactly the versions that wait on the asking host.
type Kind uint8

// The kinds of answers.
const (
	Waits            Kind = iota // it has its old files, or others
	Tries                        // it has taken the change, and its commands have not ended
	Healthy                      // it has taken the change, and all commands succeeded
	Refused                      // its check or its command refused this change
	NotParticipating             // it will not try this change in these waves, or was failing before
	Away                         // it cannot be reached, directly or through others
)

// Answer is what a host says about the versions that wait here.
type Answer struct {
	Kind Kind
	// Partial: it tries only a part of the change, or with fewer commands. Its refusal counts, and its success does not.
	Partial bool
	// Definition is that of its mirror: see roles.go.
	Definition progress.Definition

	Fault   string               // Refused, or NotParticipating with Grounds: why
	Path    string               // Refused: the file at fault. Waits: it has refused that part of the change before the rest came
	Grounds progress.FailureKind // With Path. NotParticipating: its service is down, since it tried a part of the change (FailureUnclear) or before that

	// For says since how long at least it is Healthy or Tries; 0: the asking host measures it. Refused by a check: since how long another
	// mirror with a restart lock tries the same write; 0: none does.
	For   time.Duration
	Hosts int // Healthy: Verdict.Hosts of when it took the change

	Queued   bool    // Waits: it has the change, and will take it when its turn comes. NotParticipating: it may ask for another turn at any time
	Obstacle Blocker // Waits: Verdict.Obstacle there

	News *News // for a host that Follows; nil: the other host has another change, or is of an earlier release
}

// wasDownBefore reports whether the service of the host was down before any part of the change came. Then an earlier refusal was about other
// files, such as one that has been deleted since.
func (a Answer) wasDownBefore() bool {
	return a.Kind == NotParticipating && a.Grounds == progress.FailureDownBefore
}

// Blocker is the host that keeps a change waiting. It is passed on to hosts that cannot reach that one, and is saved across a
// restart. The zero value is none.
type Blocker struct {
	Host    ID
	Silent  time.Duration // since it was last heard of
	Refused bool          // it refused the change; else it may have it
	Fault   string        // as in Answer
	Path    string
	Grounds progress.FailureKind
	Earlier bool // it refused an earlier change, and is to try this one; with Refused, all of that change is in this one

	Replaces ID // a host that the change may have taken down before; zero: none

	// These are saved, and passed on only in News.
	Lost    bool // the change may have taken Host down, too
	Exposed bool // it may be running the change, so it is lost if it cannot try a later one that only adds to it
}

// blames reports whether the host has refused this change or an earlier one.
func (o Blocker) blames() bool { return o.Refused || o.Earlier }

// Verdict is what to do about a change.
type Verdict struct {
	Take  bool
	Held  bool          // nothing changes by waiting alone
	Again time.Duration // after which to look again
	Who   ID            // whom it waits for, or who stopped it; zero: nobody in particular
	Why   holdup.Reason // without the name of that host and the step; zero with Take

	Obstacle Blocker // what others should know of Who
	Step     int     // that the change is in, from 1; 0: not known yet
	Hosts    int     // that take part; 0: too many are away for others to rely on the number
}
