package progress

// The kinds of keepers. A template and a mirror of the same value feed different programs.
const (
	TestMirror   Tests = 1
	TestTemplate Tests = 2
)

// Role says how a mirror or template tries a change of a file. Waves and rollouts decide by it whose success counts for whom.
type Role struct {
	Tests    Tests  // with TestMirror or TestTemplate; zero: its release does not say
	Template string // digest; empty: it has none, or does not say

	Definition Definition
}

// CountsFor reports whether a success in this role proves a change for a host with the other one. That takes the same kind of keeper,
// at least the same kinds of tests, the same template, and the same definition if both hosts say theirs.
func (r Role) CountsFor(other Role) bool {
	sameTemplate := r.Template == "" || other.Template == "" || r.Template == other.Template
	return sameTemplate && r.Tests.Has(other.Tests) && !r.Definition.Differs(other.Definition)
}

// Known reports whether the host has said how it tries a change.
func (r Role) Known() bool { return r.Tests != 0 }

// Idle reports whether the host is known to run nothing that a change could fail.
func (r Role) Idle() bool { return r.Known() && r.Tests&(TestCheck|TestCommand|TestProbe) == 0 }
