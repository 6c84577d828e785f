package progress

import "time"

// Verdict is what the check, the command, the triggers and the probe of a mirror have made of one change. A mirror records it in its
// journal when they have ended. The zero value says that nothing is known, which is never a success.
type Verdict struct {
	Change  uint64      `json:"change"` // numbers the changes in a directory in their order; 0: the files are not in place
	Result  Result      `json:"result"`
	Why     string      `json:"why,omitempty"`     // it has not passed; names no path and repeats no output
	Failure FailureKind `json:"failure,omitempty"` // of a refusal
	Evidence

	Since time.Time `json:"-"` // when it was reached, or else when the mirror started
}

// Evidence says how much a pass proves to other hosts.
type Evidence struct {
	Tests    Tests  `json:"tests,omitempty"`    // that have run on all of the change, and succeeded
	Template string `json:"template,omitempty"` // digest of the template that the file was rendered from
	InTurn   bool   `json:"in_turn,omitempty"`  // the change has waited for its turn; an edit, a first fill or a confirmation has not
}

// Result is how the tests of a change have ended. Its numbers are in journals, and in the reports of services.
type Result byte

// The results.
const (
	ResultUnknown Result = iota
	ResultPassed
	ResultOpen // they are under way, or were cut short
	ResultRefused
	ResultUnjudged // none has failed, but one could not judge the change
)

// Ended reports whether all tests have ended without a failure. Only ResultPassed is a success.
func (r Result) Ended() bool { return r == ResultPassed || r == ResultUnjudged }

// Tests is a set of the kinds of commands that test a change. Its bits are in journals, and part of the protocol between agents.
type Tests uint32

// The kinds of tests.
const (
	TestCheck   Tests = 4
	TestCommand Tests = 8 // on_change or a trigger
	TestProbe   Tests = 16
)

// Has reports whether all of the other tests are in the set.
func (t Tests) Has(other Tests) bool { return t&other == other }

// FaultKind says what keeps a version out of its file. Its numbers are in the reports of services.
type FaultKind byte

// The kinds of faults. A number that is not known counts as FaultLocal.
const (
	FaultLocal   FaultKind = iota // it cannot be written or removed, or a command has refused it
	FaultStopped                  // another host has stopped the change
	FaultHeld                     // no host has refused the change, but it needs a confirmation or the end of a rollout
	FaultMirror                   // the whole mirror does not follow the store
	FaultRemoval                  // the file stays because too many were deleted at once; a new value ends that
	FaultNoRoom                   // the change waits for a large value that the store has no room for; no command has seen it
)

// Holds reports whether the version has not had its turn. The text of such a fault says nothing about the file or its content.
func (k FaultKind) Holds() bool { return k == FaultStopped || k == FaultHeld }

// Overall sums up the verdicts of changes that have not passed, of which the oldest is first. A change that is open may repair those
// before it, so it comes before a refusal. Without any, the result is a pass.
func Overall(unsettled []Verdict) Verdict {
	all := Verdict{Result: ResultPassed}
	for _, v := range unsettled {
		if v.Result != ResultUnjudged || all.Result == ResultPassed {
			all = v
		}
	}
	return all
}
