// Package deployrecord has the record that `apply` stores of a run, and the two decisions that later runs base on it: whether a
// checkout is behind the deployed commit (lineage.go), and which values a commit leaves behind (left.go). It does no I/O.
//
// A record is only an index. Any key that may write its path can forge it, and only the signature of its version says who did. So a
// record counts only for versions that its author wrote, and no decision here does more than refuse a run.
//
// A run reads one record, however many there are. docs/formats.md describes their paths and fields.
package deployrecord
