// Package changelog lists what people and their jobs have changed, for `syncagent log`, `syncagent undo` and the status page. It
// stores nothing. The data takes this path:
//
//  1. The store gives its writes, the newest first (crdtstore.Snapshot.Writes), and the signed policies that it keeps.
//  2. A write that holds the record of a run starts a change. The other writes and the policies that the record names join it.
//     Any other write or policy is a separate change (group.go).
//  3. Each change loses the paths that syncagent has written by itself, and those that the caller may not read.
//  4. The hosts are asked about the versions that are still current (result.go).
//  5. For one change, the store adds the versions before and after it at each path (find.go). Undo writes those before it again.
//
// A record is only an index, and its writer can forge it. It can claim only writes with its own signature, and a policy belongs to the
// first run that has claimed it. No earlier state comes from a record.
//
// List reads a few rows for each path that it returns, as long as those are among the newest. If a policy is among its rows, it
// also reads the records of all runs. Find reads the keys of all versions.
package changelog
