package erasure

import "syncagent/internal/record"

// MaxAsked is how many items one question to a host may have.
const MaxAsked = 10_000

// MaxPaths is how many paths of one plan may have something that no accepted order covers.
const MaxPaths = 100_000

// PathPlan is what an erasure does at one path.
type PathPlan struct {
	Path string // empty if no entry on this host names it
	Key  record.Tag

	Items []Item // that every host has to confirm
	New   []Item // those of them that no accepted order of a present admin implies

	Versions []Authored // that the new items end and no earlier order has ended, newest first
	Newer    int        // how many allowed versions are above the floor; they stay

	ConflictCopies []string // some values that are named like conflict copies of the path; they stay

	Stays       bool // the floor is a live value
	ForgetsMode bool // the path is deleted, so the next put has to name a mode
	Empty       bool // no version of the path is known, so hosts also have to confirm that they hold no value there
}

// Authored is a version with its author.
type Authored struct {
	Version record.Version
	Author  record.PublicKey
}
