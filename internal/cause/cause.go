// Package cause names the causes of alarms that have several. The part that finds a problem knows its cause, and package alarm has
// the advice for each. Services send these words to their agent, so they are stable; an unknown one gets the alarm's general advice.
package cause

// Turn is the cause of a mirror that syncs only because a change waits for its turn. Nothing has failed, and nothing is stopped.
const Turn = "turn"

// HostStops is the cause in the last report of a service that ends because its host shuts down, whatever its state.
const HostStops = "host-stops"

// Of a mirror that is held.
const (
	Removals = "removals" // too many files would go at once
	Retained = "retained" // the store no longer shows values that nobody deleted
	Ended    = "ended"    // a group's service has ended, and has left files that the host may no longer read
	Stopped  = "stopped"  // another host has stopped the change
	NoRoom   = "no-room"  // the change waits for a large value that the store has no room for
	Edited   = "edited"   // the check refuses to undo a local edit, or to refill an emptied directory
)

// Of a mirror that is incomplete.
const (
	Refused    = "refused"    // a command refused the change, or failed after it
	Drifted    = "drifted"    // files differ from the store, and the settings say to report that
	Unwritable = "unwritable" // paths cannot be written, removed or published
	Unrendered = "unrendered" // the file of a template cannot be made
	Withdrawn  = "withdrawn"  // the file of a template has values that the host may no longer read
)

// Of a mirror that is halted or failing.
const (
	Replaced = "replaced" // the directory is gone, or is another one
	Link     = "link"     // it is a symbolic link
	Unbound  = "unbound"  // it was replaced, and the bind mount that made it writable stayed with the old one
	Closed   = "closed"   // its settings cannot work on this host
	Denied   = "denied"   // it may not write its directory or its journal
	NoRight  = "no-right" // it has files, and the policy denies it their prefix
	Stalled  = "stalled"  // see package stall
)

// Services is the cause if the mirror that follows the services of groups has refused a file, or holds one.
const Services = "services"

// Of stored data that is corrupt.
const (
	DamagedValue = "damaged-value" // it is fetched again
	DamagedRows  = "damaged-rows"  // the next start rebuilds the store
)

// Of the agent.
const (
	Revoked    = "revoked"     // the policy revokes the key of this host
	Retired    = "retired"     // it has retired that key
	Unlisted   = "unlisted"    // it does not name this host
	RunsTwice  = "runs-twice"  // it sees two agents with the identity of one member
	Unreached  = "unreached"   // it has no policy, and needs a member for that, not an admin
	WrongClock = "wrong-clock" // the clock of this host, or of its peers, is wrong
	TimeAhead  = "time-ahead"  // the clock is right, but agent time is ahead of it
)
