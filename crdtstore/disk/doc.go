// Package disk keeps ordered rows on a disk, in badger. It adds what the store relies on and badger does not promise. No
// other package imports badger.
//
// # How to use it
//
// Lock the data directory, then Open the DB in it. Collect changes in Rows and Commit them; read through a View. If Open
// fails with ErrCorrupt, Recover copies the rows that are left into a new DB.
//
// # Guarantees
//
//   - A commit of any size is atomic, for views and over a crash (timestamps.go, split.go).
//   - After Sync returned nil, everything committed before it survives a power cut (logs.go).
//   - Sync writes only the pages that have changed (folios_linux.go).
//   - Damage is an error that wraps ErrCorrupt. Open checks all tables and logs (table.go, logformat.go, unnamed.go). Later,
//     reads and merges fail at a wrong checksum (guard.go). If the end of a block is overwritten, reads miss rows until a merge
//     or Verify finds it: call Verify before you rely on a row being absent.
//   - A full disk is an error that wraps ErrFull. The process survives it, and rows can still be read (room.go,
//     mmap_linux.go).
//   - A merge that cannot write all its tables changes nothing. It is reported, and tried again (mergecheck.go, mergefailures.go).
//
// # What may block
//
// Commit waits for other commits, and when memtables fill up faster than they become tables. Views never wait for a
// commit. Open reads everything: 0.2 s for 400,000 small rows.
//
// One goroutine stops the mergers of badger while they have no work (mergers.go).
//
// # Large commits and damage
//
// A commit of more than 1.2 MB takes several transactions. Nobody reads them before the last one, and after a crash the next start
// undoes them. Commits have reserved space, so they survive a full disk.
//
// badger skips a damaged block of a table without an error. So the tables are verified after a wrong checksum, before merges, and
// before a backup or a compaction ends, and the agent exits if one is damaged. A foreign file that badger would take for its own
// gets the suffix ".stray".
//
// # Private parts of badger
//
// badger has no options for the following. Read this list against its changes at every upgrade, and run these tests.
//
//   - mergers.go links to DB.stopCompactions and DB.startCompactions. That spares an idle agent most of its wake-ups. There is no
//     fallback: if badger renames them, the program does not link. TestMergersRunOnlyWhileThereIsWork.
//   - pages.go finds the tables of each level by reflection, and releases their mapped pages. That lowers the peak of memory in a large
//     import. Without those fields it does nothing. TestPagesOfTablesAreReleased.
//   - buffers.go finds the pool of table buffers by reflection, and empties it. That frees memory sooner after a large import. Without
//     those fields it does nothing. TestBuffersGoWithTheMemtable.
//   - hook_linux.go links to the variable behind unix.Mmap, by which badger maps its files, and gives each file its blocks first. A full
//     disk is then an error instead of SIGBUS. If the variable has another layout, Open logs that. TestHookIsInstalled, TestDiskFillsUp.
//   - guard.go replaces y.ErrChecksumMismatch by an error that counts its uses. So a damaged block fails a read instead of ending its
//     table silently. TestReadsFailAtADamagedTable.
//   - badgerLog.Debugf recognises the log line before a merge, and blocks there until the tables are verified. So a merge drops no rows
//     behind damage. TestMergesAreAnnounced, TestMergeDropsNothingBehindDamage.
//   - mergecheck.go counts those lines, and wraps the protobuf encoder of the MANIFEST's changes, which fails if a table is missing. It
//     relies on which goroutine starts which. It can go once subcompact in badger's levels.go passes on the error of table.CreateTable.
//     TestFailedMergeKeepsAllRows.
//   - table.go, logformat.go and logs.go know the names and formats of badger's files, to sync, verify and recover them.
//     TestFormatsOfBadger, TestLogsOfBadger.
package disk
