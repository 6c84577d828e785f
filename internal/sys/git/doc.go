// Package git answers questions about a checkout from git's own data: its index, commits and ignore files. Start with [Checkouts].
//
// It understands worktrees, submodules, alternates, shallow, partial and sparse checkouts, split and sparse indexes, reftables, and
// SHA-256. It only reads files. It needs no program git, runs no hook or filter, and never fetches, so it does not matter who owns the
// checkout. Every call may block on the disk, and nothing is safe for concurrent use.
//
// go-git decodes objects, packs, the index and patterns. Its packages for repositories and commits stay out, because they would
// link SSH and OpenPGP into the program, and slow down the start of every command.
package git
