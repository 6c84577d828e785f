package erasure

import "syncagent/internal/record"

// Reason says why a host does not confirm an erasure. The values are the codes that scripts read.
type Reason string

// The reasons.
const (
	Off            Reason = "off"             // it did not answer
	EarlierRelease Reason = "earlier-release" // its agent, or a service that may have the path, does not know the question
	Behind         Reason = "behind"          // it lacks the order or the floor, or has a value where the command knows none
	Working        Reason = "working"         // it is dropping or rewriting, or waits for a reader or a mirror
	NoRoom         Reason = "no-room"         // its disk has no space for the rewrite
	Failed         Reason = "failed"          // the rewrite fails for another reason
	Mirror         Reason = "mirror"          // a mirror or template has an erased version, or may have one and does not run
	SetAside       Reason = "set-aside"       // a repair, a restore or a takeover has set files aside that may have it
)

// Obstacle is one reason of one host.
type Obstacle struct {
	Reason Reason
	Detail string // for people; may be empty
	// DetailOf is the prefix that an asker must be allowed to read to get Detail. It is empty if every member may get it.
	DetailOf string
}

// Use is a version that a mirror runs or may return to, under the path by which the mirror knows it.
type Use struct {
	Path    string
	Version record.Version
}

// Copies is what a mirror has of some paths.
type Copies struct {
	Uses      []Use
	Unknown   bool     // it also has a file whose versions it cannot name
	Leftovers []string // files and directories that may have the paths, and that the mirror is about to remove or replace
	SetAside  []string // files that may have them, and that the mirror does not remove on its own
}
