package state

import (
	"context"

	"syncagent/internal/holdup"
	"syncagent/sync/mirror"
)

// A mirror and its gates know nothing of each other. They meet in rounds, through the types in this file:
//
//	mirrors.Mirror.drive --- Full ----> Carrier ---> gates.Gate.Note, gates.Gate.NewRound
//	mirrors.Mirror.drive <-- Ruling --- Carrier <--- gates.Round.Ruling
//
// The gates always live in the agent. For a mirror that runs there too, Gate.Carrier calls them directly. The carrier of a service sends
// reports, which package mirrorset hands to the gates.

// Carrier takes the states of one mirror to its gates, and brings their rulings back. One goroutine calls its methods in turn.
type Carrier interface {
	// Carry returns the ruling on a state. It returns false if the gates could not be asked; the changes then keep waiting.
	Carry(ctx context.Context, now Full) (Ruling, bool)
	// Await blocks until the next round is due. It returns false if there will be none.
	Await(ctx context.Context, events MirrorEvents) bool
}

// MirrorEvents announce that a mirror has another state than the one that it has sent last. Each channel may be nil.
type MirrorEvents struct {
	Change <-chan struct{} // another change waits, or was refused
	Render <-chan struct{} // its template cannot be rendered
	Lock   <-chan struct{} // it has got or lost its restart lock
	// HasLock says that the mirror holds its restart lock. Another mirror may then wait to hear that it works, which no channel announces.
	HasLock bool
}

// Ruling is what both gates of a mirror say about one state.
type Ruling struct {
	Change, Aside GateTurn
	Lifted        []mirror.Planned // see mirror.Decision
	Retry         bool             // the same
}

// GateTurn is what one gate says about the values that wait at it.
type GateTurn struct {
	mirror.Turn
	Released  []mirror.Planned // see mirror.Ruling
	NeedsLock bool             // it is this host's turn, but the mirror lacks its restart lock
}

// IsDue reports whether the waves let a change through.
func (t GateTurn) IsDue(change []mirror.Planned) bool {
	return len(change) > 0 && (t.Take || t.NeedsLock)
}

// WithoutLock returns the turn of a change while the mirror lacks its lock. Nothing of it goes live.
func (t GateTurn) WithoutLock(change []mirror.Planned) GateTurn {
	if t.IsDue(change) {
		t.Turn = mirror.Turn{Why: WaitsForLock}
	}
	t.Released = nil
	return t
}

// WaitsForLock is the reason of a turn. The status of the mirror has the details, which change without a new decision.
var WaitsForLock = holdup.Reason{Kind: holdup.WaitLock}
