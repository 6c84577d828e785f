// Package mirror keeps a directory equal to a prefix of a source.
//
// A Mirror is a reconciler. A change of the source, the start, the periodic check and a retry mark paths. One goroutine
// then compares what is wanted (the source), what is there (the disk) and what the mirror did last (the base, kept in a
// journal). A pure function decides what to do, and the rest of the package does it.
//
// Guarantees:
//   - A file has the full content of one version, with its mode and owner, from the moment it appears. It is durable
//     before a trigger is notified.
//   - Nothing outside the root is touched, and no symbolic link below it is followed. A privileged mirror halts at a link
//     above it by which another user could lead it elsewhere; see package safepath.
//   - A file that was there keeps its owner, group and mode, unless the value or the options set them; plan.Kept.ModeFor decides
//     the mode. At the first run in ModeBoth it is no edit: it is set aside if the source has another content, or a delete.
//   - Otherwise only files that the mirror wrote are removed; without a journal none are. If the root is gone or is a foreign
//     directory, the mirror halts, unless it pulls and has nothing to lose there. Too many removals at once are held.
//   - All files of one write are in place before a trigger runs for them. A trigger runs for every change that lasts,
//     also if the process is killed in between.
//
// In ModePush and ModeBoth the mirror watches the disk as well, reads every file at the start and at the periodic check,
// and writes local changes to the source. No edit is lost there: what a later one replaces stays in the source's history. The one
// exception are file systems that cannot exchange two names, such as NFS: there an edit in the very moment of a replacement is lost.
//
// A change can be checked before it goes live and tried afterwards, see Options.Check and Options.Trial. Then everything
// that a pass has to do is one change, which is staged as a whole. While a change is refused, or waits for other hosts, the directory
// stays at its last good state; package step says what applies on top of that, and how an empty directory gets such a state.
// Refusals and runs that are owed are in the journal, so a restart changes no decision.
//
// A wanted path replaces whatever has its name, except a directory that holds more than empty directories. The names of
// the mirror's own files begin with ".syncagent"; a path with such a segment is reported, not mirrored.
//
// # Using a running mirror
//
// Mirror.Snapshot returns the status, the verdicts and the changes that wait, all of one instant. Mirror.Decide takes the answer of the
// waves to it. An operator ends holds through Mirror.Confirm and Mirror.ConfirmChange.
// Mirror.Progress, Mirror.LastGood, Mirror.Text and Mirror.Copies answer questions about single paths, and may wait for the disk.
//
// # States
//
//	state       why                                                          ends with
//	starting    nothing has been compared yet                                the first pass
//	syncing     changes are being written, or wait for their turn            the pass that leaves none
//	ok          the directory equals the prefix
//	incomplete  some paths cannot be written, removed or published, or were  a retry after 1 s to 1 min, or another change
//	            changed on this host (Drift)                                 of the path
//	held        removals wait because they are too many, would leave no      Confirm, or the paths being shown again
//	            file, or nobody deleted the paths; or a change waits
//	            because it failed on another host; or the check refuses      Confirm, or another version of the path
//	            to undo a local edit, or a refill
//	held        a change waits for a large value without room                room, or Confirm
//	failing     the source, the journal or the whole disk cannot be used     a retry after at most 30 s
//	halted      the directory is not the one that the mirror wrote to        the directory coming back, or Reset
//
// An agent adds two states for its status: paused (by its configuration) and gone (a service that does not run).
//
// # Where to look
//
// session.go and follow.go are the reconciler: they read the source into package desired, have package plan decide, and let the
// applier carry the plan out. The packages below internal, lowest first:
//
//	layout     relative paths, and the names of the mirror's own files
//	plan       decides what to do; no I/O
//	fsys       the file system, as an interface that tests replace
//	tree       file operations that stay below one root
//	journal    what the mirror has done, on disk
//	rootdir    opens and locks the directory, and makes sure that it is the right one
//	statedir   old files beside the journal
//	step       chooses what of a plan is carried out: all of it, or what applies on top of the last good state
//	desired    what the source shows
//	savepoint  files and journal before a trial of new settings
//	displaced  files of others that a rollout replaces
//	dirwatch   reports local changes
//	sandbox    shows a check the new files under their real names
//	launcher   the process that makes those mounts
//	check      runs checks and probes, copies the files for $SYNCAGENT_STAGED, and says whether a check could see the change
//
// settings.go and savepoint*.go try new settings and take them back. snapshot.go describes a mirror to its callers, waves.go takes
// their decisions, and holds.go their confirmations. ignore.go and twins.go find the paths that a mirror leaves alone. recover.go finishes what a crash
// interrupted, and recover_adopt.go takes over a directory whose journal is lost, or that is new to ModeBoth. takeover.go decides
// which owner and mode a file keeps, and unmanaged.go finds the files that no delete removes.
// recover_unchecked.go takes an unchecked change back without the source.
// denied.go has what a mirror does when its host may no longer read, and copies.go says which versions it has, for an erasure.
// claim.go lets others have the place of a mirror, and single.go has the two forms of a mirror of one value. unfilled.go
// removes a new directory that has no values. housekeeping.go has the rule for steps that nobody has asked for.
// triggers.go carries the runs that are due across a restart. local_skipped.go has the subdirectories that cannot be published.
//
// # Parts
//
// A session is made of parts. Each gets the site, which has settings, source, directory and journal, and the other parts that it needs;
// see parts.go. No part points to the session, and nothing to the Mirror. A part uses only those above it in this list; the stepper
// reaches the applier through step.Directory.
//
//	board        the status, and confirmations; it outlasts the session  board.go
//	worklist     paths to compare, and why others are not as wanted      worklist.go
//	workdir      the open root and its live generation                   workdir.go
//	rootSettings mode, owner and lists of directories, for a refill      root_settings.go
//	ownership    the numbers of owner and group                          owner.go
//	outage       what expires without the source; outlasts the session   outage.go
//	renewals     keeps renewals from starting a pass                     renewal.go
//	arrivals     changes of the source that no pass has taken            arrivals.go, inbox.go
//	ledger       records outcomes, and notifies the triggers             ledger.go, drift.go
//	loopGuard    files that a command keeps changing                     drift_loop.go
//	fetcher      reads from the source                                   fetch.go
//	settler      local changes that are not complete yet                 push_quiet.go
//	openFiles    files that wait until their program closes them         push_open.go
//	mountGuard   file systems that come and go below the root            mounts.go
//	rescuer      saves edits that have lost a conflict                   conflicts_save.go
//	conflicts    finds such edits, and has the agent report them         conflicts.go
//	shelters     published directories that are closed or opened         push_shelters.go
//	hazards      files whose publication may do harm                     push_private.go
//	publisher    writes local changes to the source                      push.go
//	locker       asks for the restart lock; it outlasts the session      lock.go
//	commands     starts check, trial and probe                           commands.go
//	lockCheck    has the check pass under the lock before a command      lock_check.go, lock_clearance.go
//	loader       runs the trial, and the runs that are owed              owed.go
//	directory    step.Directory; composition is step.Composer            step.go
//	delayer      has a change wait for large values on their way         incoming*.go
//	checker      has the check judge a change                            checker*.go
//	widerFiles   files of earlier releases that exceed file_mode         earlier_modes.go
//	closedKeys   keys that 0.10.0 has written without their group        keys_v010.go
//	editGuard    decides which local edits stay                          edits.go
//	keeper       saves files of others and edits before they go          replaced.go, replaced_edits.go
//	staleWriters replaced files that are open; it outlasts the session   place_writers.go
//	placer       stages, places and removes files and directories        place*.go, remove.go
//	pruner       decides which emptied subdirectories stay               remove_dirs.go
//	lastFiles    makes the hold of the last files a lasting one          remove_last.go
//	generations  swaps directories                                       swap*.go
//	prober       runs the probe                                          probe.go
//	lookout      probes after forced steps; it outlasts the session      probe_forced.go, probe_retry.go
//	postponement holds the commands after a probe was overtaken          postponed.go
//	restorer     saves the files before a trial, and puts them back      restore.go
//	rollback     decides whether a change on trial stays                 rollback.go
//	applier      carries out the plan of a step                          apply.go
//	refillGuard  decides whether an emptied directory stays empty        refill_guard.go
//
// The goroutine that calls Run, Once or Preview owns its session and all these parts, so they need no lock. The exceptions are renewals
// and the inbox, which the goroutine of the watch fills: each has its own lock. The goroutine of Run or Once also owns runState, which
// outlasts a session. Other goroutines use the board, the gate, the lookout, the clearance, staging and the journal, which have their
// own locks.
//
// A file is staged when it is complete under a temporary name. A trial is the run of Options.Trial that decides whether a
// change stays. A swap replaces the live generation. A turn is a host's place in the waves.
package mirror
