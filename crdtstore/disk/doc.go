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
package disk
