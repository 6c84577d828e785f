// Package hostlock takes restart locks for a host, and lends them to the mirrors of that host (G17). A restart lock lets only one host
// of a cluster run a mirror's commands at a time. Package restartlock has the protocol between hosts; this package does its I/O.
//
// Each host keeps one value for each lock in the store, which says whether it is idle, asks for the lock or holds it.
//
// A user of a lock is a mirror, a template, or a trial: the test of a new services file (docs/services.md). While one user has the lock,
// the host's other users get it too, unless a command could then disturb a probe (share.go). The host gives it back when all that have it
// are done. Nothing expires, since a silent host may be restarting.
//
// # The path of a request
//
//  1. User runs in the process of a mirror. It sends the agent a LockRequest when the mirror needs the lock (user*.go).
//  2. In the agent, Locks.Serve notes the request in the ledger, which records who has or wants each lock (ledger*.go, lock.go).
//  3. One goroutine for each lock runs rounds (round*.go). A round reads the values of all hosts from the store (read.go), asks these
//     hosts (ask.go), calls restartlock.Decide, writes the value of this host (write.go), and puts the result into the ledger.
//  4. Once the host has the lock, Serve writes the user to locks.json, and only then grants the lock. So a crash keeps the lock.
//  5. User says that its mirror is done, and the next round writes that this host is idle.
//
// states.go names the states of a lock and of its users, and lists their transitions.
//
// # Which function decides a wait
//
// A line of `syncagent status` about a lock begins in one of these ways. Package restartlock makes the reasons of the first three.
//
//	HOST blocks the restart lock ...            restartlock.Decide, called by rounds.decide, or by rounds.forecast if no mirror wants the
//	                                            lock yet. Until this host has first exchanged values with the others: rounds.meet
//	this host asks for the restart lock ...     User.Wait, while the agent has named no reason
//	this host cannot take the restart lock ...  the function that has the rest of the line: rounds.run, rounds.round, rounds.whyDenied,
//	                                            ledger.answer or User.noteAnswer
//	this host has held the restart lock ...     ledger.Note
//	it has run without the restart lock ...     ledger.Note
//	its check fails (...), so its command ...   clearance.failed in sync/mirror; Mirror.lockWait in agent/mirrors writes the line
//	it waits for a restart lock                 decision.withLock in agent/mirrors/internal/gates, and lockGate.decision in agent/mirrors
//
// The trial of a services file has no User. It sends its requests, and reports its wait, in takeLocks in agent/services.
//
// # Mutexes
//
// The ledger, the writer (write.go) and each User have one mutex, which only their own methods take. The writer calls the ledger with its
// mutex locked, and never the other way round. The rounds have none.
package hostlock
