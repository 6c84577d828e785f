package alarmcode

// The causes of alarms that have several. The part that finds a problem knows its cause, and the table has the advice for each.
// Services send these words to their agent, so they are stable; an unknown one gets the alarm's general advice.

// CauseTurn is the cause of a mirror that syncs only because a change waits for its turn. Nothing has failed, and nothing is stopped.
const CauseTurn = "turn"

// CauseHostStops is the cause in the last report of a service that ends because its host shuts down, whatever its state.
const CauseHostStops = "host-stops"

// Of a mirror that is held.
const (
	CauseRemovals = "removals" // too many files would go at once
	CauseRetained = "retained" // the store no longer shows values that nobody deleted
	CauseEnded    = "ended"    // a group's service has ended, and has left files that the host may no longer read
	CauseStopped  = "stopped"  // another host has stopped the change
	CauseNoRoom   = "no-room"  // the change waits for a large value that the store has no room for
	CauseEdited   = "edited"   // the check refuses to undo a local edit, or to refill an emptied directory
)

// Of a mirror that is incomplete.
const (
	CauseRefused    = "refused"    // a command refused the change, or failed after it
	CauseDrifted    = "drifted"    // files differ from the store, and the settings say to report that
	CauseUnwritable = "unwritable" // paths cannot be written, removed or published
	CauseUnrendered = "unrendered" // the file of a template cannot be made
	CauseWithdrawn  = "withdrawn"  // the file of a template has values that the host may no longer read
	CauseEmptyList  = "empty-list" // a safe list of a template has no value; the rest of its file follows the store
)

// Of a mirror that is halted or failing.
const (
	CauseReplaced = "replaced" // the directory is gone, or is another one
	CauseLink     = "link"     // it is a symbolic link
	CauseUnbound  = "unbound"  // it was replaced, and the bind mount that made it writable stayed with the old one
	CauseClosed   = "closed"   // its settings cannot work on this host
	CauseDenied   = "denied"   // it may not write its directory or its journal
	CauseNoRight  = "no-right" // it has files, and the policy denies it their prefix
	CauseStalled  = "stalled"  // see package stall
)

// CauseServices is the cause if the mirror that follows the services of groups has refused a file, or holds one.
const CauseServices = "services"

// Of a registration.
const (
	CauseProbeFails = "probe-fails" // its probe has not passed
	CauseUnprobed   = "unprobed"    // no result of its probe has come for longer than its TTL
	CauseNoAddress  = "no-address"  // the host has no address to fill in, or several
	CauseNoRule     = "no-rule"     // the policy does not let the host write its path
	CauseClash      = "clash"       // an earlier entry has its name or path
	CauseSkew       = "skew"        // the clock of a reader is too far off for its TTL
	CauseUnwritten  = "unwritten"   // the value cannot be written for another reason
	CauseUndeleted  = "undeleted"   // the value has to go, and cannot be deleted
)

// Of stored data that is corrupt.
const (
	CauseDamagedValue = "damaged-value" // it is fetched again
	CauseDamagedRows  = "damaged-rows"  // the next start rebuilds the store
)

// Of the agent.
const (
	CauseRevoked    = "revoked"     // the policy revokes the key of this host
	CauseRetired    = "retired"     // it has retired that key
	CauseUnlisted   = "unlisted"    // it does not name this host
	CauseRunsTwice  = "runs-twice"  // it sees two agents with the identity of one member
	CauseMaybeCopy  = "maybe-copy"  // it has moved, and still waits for an answer from its former address
	CauseUnreached  = "unreached"   // it has no policy, and needs a member for that, not an admin
	CauseWrongClock = "wrong-clock" // the clock of this host, or of its peers, is wrong
	CauseTimeAhead  = "time-ahead"  // the clock is right, but agent time is ahead of it
)
