package mirrors

import (
	"context"

	"syncagent/internal/holdup"
	"syncagent/sync/mirror"
)

// A mirror and its gates know nothing of each other. They meet in rounds, through the types in this file:
//
//	Mirror.drive --- state ---> carrier ---> waveGate.note, waveGate.newRound
//	Mirror.drive <-- ruling --- carrier <--- round.ruling
//
// The gates always live in the agent. For a mirror that runs there too, the carrier is a directCarrier. For a service it is a reporter,
// whose other end is services.report.

// carrier takes the states of one mirror to its gates, and brings their rulings back. One goroutine calls its methods in turn.
type carrier interface {
	// Carry returns the ruling on a state. It returns false if the gates could not be asked; the changes then keep waiting.
	Carry(ctx context.Context, now fullState) (ruling, bool)
	// Await blocks until the next round is due. It returns false if there will be none.
	Await(ctx context.Context, events mirrorEvents) bool
}

// mirrorEvents announce that a mirror has another state than the one that it has sent last. Each channel may be nil.
type mirrorEvents struct {
	change <-chan struct{} // another change waits, or was refused
	render <-chan struct{} // its template cannot be rendered
	lock   <-chan struct{} // it has got or lost its restart lock
	// hasLock says that the mirror holds its restart lock. Another mirror may then wait to hear that it works, which no channel announces.
	hasLock bool
}

// ruling is what both gates of a mirror say about one state.
type ruling struct {
	change, aside gateTurn
	lifted        []mirror.Planned // see mirror.Decision
	retry         bool             // the same
}

// gateTurn is what one gate says about the values that wait at it.
type gateTurn struct {
	mirror.Turn
	released  []mirror.Planned // see mirror.Ruling
	needsLock bool             // it is this host's turn, but the mirror lacks its restart lock
}

// isDue reports whether the waves let a change through.
func (t gateTurn) isDue(change []mirror.Planned) bool {
	return len(change) > 0 && (t.Take || t.needsLock)
}

// withoutLock returns the turn of a change while the mirror lacks its lock. Nothing of it goes live.
func (t gateTurn) withoutLock(change []mirror.Planned) gateTurn {
	if t.isDue(change) {
		t.Turn = mirror.Turn{Why: waitsForLock}
	}
	t.released = nil
	return t
}

// waitsForLock is the reason of a turn. Mirror.lockWait has the details, which change without a new decision.
var waitsForLock = holdup.Reason{Kind: holdup.WaitLock}
