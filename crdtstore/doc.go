// Package crdtstore is one agent's replica: the blocks of the Merkle-CRDT, the entries that the agent may read, and the
// view of them.
//
// # How to use it
//
// Open a store, run Run in a goroutine, and Close the store after Run has returned. Write stores an atomic write and
// returns when it is on disk. Snapshot reads one consistent state. Watch reports changes and resumes from a cursor. The
// methods named in p2p.Replica exchange blocks, entries and policies with other agents.
//
// # Words
//
//   - A path is a last-writer-wins register. A slot is one version of it: who wrote it and when, and the hash of its entry.
//   - A write is a transaction: its slots become visible together. Its time is a hybrid logical clock (HLC).
//   - A block is a log record with some writes, and a chain is the log of one run of an agent. Vector returns the version vector.
//   - A parcel is a block on its way, with the entries that the receiver may read.
//   - A mark is a truncation point: the log up to there is replaced by a later one.
//   - The apply loop is the one goroutine that writes rows. A turn is one pass of it, and one commit.
//
// # Packages
//
// This package opens the store (store.go), reads and watches it (read.go, watch.go), answers other agents (serve.go) and checks
// what they send (ingest.go). Its parts lie below internal:
//
//	apply      the apply loop: every change of the rows
//	view       what a path shows, as a pure function
//	policies   which policy is in force and which texts are kept, as a pure type
//	chain      the version vector, forks and truncation points
//	engine     go-ds-crdt, which makes the blocks of this agent
//	feed       the last changes in memory, and which watches they concern
//	newest     the newest versions in the order of time, without heartbeats
//	incoming   what came too early: a block before the one that it follows, an entry before its block
//	missing    what has not come, and whom to ask for it
//	audit      what the agent showed that made a backup
//	compact    log compaction
//	mend       makes a store of the rows that are left of a damaged one
//	schema     keys and layouts of the rows; package disk stores them in badger
//	contents   reads an entry wherever it lies
//	clock      agent time, which never goes back
//
// # One put, line by line
//
// The files are those of package apply. In the goroutine of the caller:
//
//  1. NewWrite checks the operations and makes an entry for each, with a random salt, and the slot that names it by its hash
//     (request.go). A large value is stored before, by Upload.
//  2. Submit sends the request to the inbox of the loop, and Committed waits. The inbox is bounded: that is the back-pressure.
//
// In the apply loop:
//
//  3. turns waits for requests and calls Step (run.go), and collect takes them (step.go). Writes that came while the disk synced
//     the ones before are taken together: group commit.
//  4. put judges one write: the policy, the conditions, and the mode that a path keeps. Its time is above that of every version
//     that its paths show here (local.go).
//  5. add puts the slots into the state of their paths (local.go, paths.go). Entries lie in the rows of their slots or, if they are
//     64 KiB and more, in the turn's segment (segments.go).
//  6. publish packs the writes into blocks (local.go). MakeBlock signs one, and go-ds-crdt makes it the next of the chain
//     (ownchain.go).
//  7. finish finds out what follows (settle.go): view.Resolve decides what each path shows. Rows for slots, view and change feed
//     are collected, and the digest of the view follows. Meanwhile the segment is written and synced, if there is one.
//  8. commit commits all rows at once (step.go). Until then nobody sees any of it, and a crash leaves nothing.
//  9. conclude syncs the rows, gives the caller its version, hands the block to the network (OnCommit), and wakes watches, which
//     read the feed (conclude.go).
//
// A block of another agent takes the same way. Store.Deliver parses it and verifies signatures in the goroutine of the connection,
// block takes it in a turn (turn.go), and from step 7 on nothing differs. A write is not shown while something of it is missing.
//
// # Where values lie
//
// A value lies in one of two places: in the row of its slot, or in a file of package chunks. The entries of a write of 64 KiB or
// more share a file, a segment. A value over 256 KiB has a file for each of its chunks. A file never changes. It is synced before
// the commit that names it, and removed when no row and no reader pins it any more.
//
// # What is missing
//
// There is one kind of missing: a slot that this agent may read, and whose value is not all here. Its entry or a chunk has not come
// yet, or was damaged (damage.go). view.Resolve finds such slots whenever it judges a path, and package missing asks other agents for them,
// and gives them up if none has them.
// No row lists them: a start finds them in one pass over the slots (loadslots.go).
//
// # Erasure
//
// An admin's order ends the history of some paths. A turn accepts it (apply/orders.go), and from then on turns and readers take a
// covered slot for void, unless its path still shows it (schema/orders.go). The eraser asks the mirrors and drops the entries (eraser.go,
// apply/erase.go), and a purge takes their bytes off the disk (purge.go).
//
// # Guarantees
//
// G1 to G7, G10, G12, G15 and G16 of ARCHITECTURE.md. A write that returned survives a power cut. The view is a function of
// blocks, policy and time. Every value that is read is checked against its hash.
//
// # What may block
//
// Write, Ingest, Answered and SetPolicy wait for a turn and for the disk; they return early when their context ends.
// Reads never wait for writes. Open reads all rows, which takes a second or two for a million values. If a turn cannot be committed, Run
// returns the error, and the store must be opened again.
package crdtstore
