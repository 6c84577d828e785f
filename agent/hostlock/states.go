package hostlock

// This file names the states of a restart lock on this host and of its users, and lists their transitions. A state changes only by a row
// of its table. An event that has no row for the present state leaves that state as it is.

// transitions is the table of a state machine with the states S and the events E.
type transitions[S, E comparable] []struct {
	from S
	on   E
	to   S
}

// after returns the state that follows an event.
func (table transitions[S, E]) after(state S, event E) S {
	for _, row := range table {
		if row.from == state && row.on == event {
			return row.to
		}
	}
	return state
}

// lockState says whether the agent may lend a lock to the mirrors of its host. Whether the host has that lock is a separate fact, see
// lock.held: a host keeps its lock across a restart and a loss of its rights, but lends it only in lockReady.
type lockState uint8

const (
	// lockStarting is the first state. The agent has yet to read from the store whether somebody has taken its lock away.
	lockStarting lockState = iota
	// lockReady means that the agent has compared its record with the store, and that the policy lets the host take part.
	lockReady
	// lockDenied means that the policy does not let the host take part. It raises the alarm lock-denied.
	lockDenied
)

// lockEvent changes a lockState. Both events are results of a round, in which the agent reads and writes the lock's values in the store.
type lockEvent uint8

const (
	// roundCompleted means that a round has found or written the right value for this host (ledger.noteRound).
	roundCompleted lockEvent = iota
	// rightsMissing means that a round has found that the host lacks the rights for the lock (ledger.noteDenied).
	rightsMissing
)

var lockTransitions = transitions[lockState, lockEvent]{
	{lockStarting, roundCompleted, lockReady},
	{lockStarting, rightsMissing, lockDenied},
	{lockReady, rightsMissing, lockDenied},
	{lockDenied, roundCompleted, lockReady},
}

// userState says, in the agent, whether a mirror or a trial may have stopped its application. In userHolds and userForced it may have, so
// it is recorded in locks.json, and its host blocks the other hosts. A user that is done has no state: ledger.drop removes it.
type userState uint8

const (
	// userIdle is the first state. The user may want the lock, but runs no command.
	userIdle userState = iota
	// userHolds means that the user has the lock. Its host then has the lock too.
	userHolds
	// userForced means that the user's commands may have run without the lock, and have yet to succeed.
	userForced
)

// userEvent changes a userState.
type userEvent uint8

const (
	// lockLent means that the user needs the lock, and that its host can lend it (ledger.answer).
	lockLent userEvent = iota
	// lockSkipped means that an operator lets the user run although the host cannot lend the lock (ledger.answer).
	lockSkipped
	// lockLost means that somebody has removed the host's value from the store while the host had the lock (ledger.noteLost).
	lockLost
	// saveFailed takes back the step out of userIdle, before the user hears of it, if locks.json cannot be written (ledger.answer).
	saveFailed
)

var userTransitions = transitions[userState, userEvent]{
	{userIdle, lockLent, userHolds},
	{userIdle, lockSkipped, userForced},
	{userHolds, lockLost, userForced},
	{userHolds, saveFailed, userIdle},
	{userForced, lockLent, userHolds},
	{userForced, saveFailed, userIdle},
}

// skipState says, in the process of a mirror, how far a skip has come. With `syncagent mirror confirm`, an operator lets the mirror run
// once without the lock. The agent must hear of each skip, even of one that is over, because its command may have failed.
type skipState uint8

const (
	// skipNone is the first state. No skip is in force, and the agent has heard of all earlier ones.
	skipNone skipState = iota
	// skipNew means that a skip is in force, and that the agent has yet to hear of it.
	skipNew
	// skipReported means that a skip is in force, and that the agent has heard of it.
	skipReported
	// skipOverUnreported means that a skip is over, and that the agent has yet to hear of it.
	skipOverUnreported
)

// inForce reports whether the mirror may run without the lock.
func (s skipState) inForce() bool { return s == skipNew || s == skipReported }

// skipEvent changes a skipState.
type skipEvent uint8

const (
	// operatorConfirmed means that an operator has said to skip the lock (User.Skip).
	operatorConfirmed skipEvent = iota
	// agentHeard means that the agent has answered a request that reported the skip (User.noteAnswer).
	agentHeard
	// skipSpent means that the mirror has run its commands, or has had no use for the skip for some seconds (User.need).
	skipSpent
)

var skipTransitions = transitions[skipState, skipEvent]{
	{skipNone, operatorConfirmed, skipNew},
	{skipNew, agentHeard, skipReported},
	{skipNew, skipSpent, skipOverUnreported},
	{skipReported, operatorConfirmed, skipNew},
	{skipReported, skipSpent, skipNone},
	{skipOverUnreported, operatorConfirmed, skipNew},
	{skipOverUnreported, agentHeard, skipNone},
}
