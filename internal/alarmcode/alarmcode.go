// Package alarmcode is the table of all alarms: what each means, how urgent it is, how it ends and what to do. Package agent/alarm has
// the list of those that stand.
//
// To add an alarm, add a row to table.go, raise it by the row's variable, and run `make proto`. That writes the tables of
// the manual and the lists of codes in configs/alerts.yml. Codes are stable: programs of others look for them.
package alarmcode

import (
	"slices"
	"strings"
)

// Kind is a row of the table.
type Kind struct {
	Code    string
	Urgency Urgency
	Ends    Ending
	Spreads bool // one value or host can raise it on many hosts, so they share a page
	OwnRule bool // configs/alerts.yml has a rule for it alone, with further conditions
	// Means must be true whatever the cause, because the status page shows it alone. Possible causes belong in Detail, which may be empty.
	Means, Detail string
	// Hint says what to do, and ByCause what to do about one of several causes, see cause.go. Every caller sees both, so they name no path.
	Hint    string
	ByCause map[string]string
}

// Description returns the meaning with its detail.
func (k Kind) Description() string {
	if k.Detail == "" {
		return k.Means
	}
	return k.Means + ". " + k.Detail
}

// Urgency says when an operator has to act. The zero value means the next working day.
type Urgency struct {
	Pages bool   // the alert has the severity page
	Text  string // when and why, for the manual
}

// Ending says how an alarm ends.
type Ending int

// The ways in which alarms end.
const (
	WithCause          Ending = iota // when its cause is gone
	AtRestart                        // only when the agent restarts: it reports an event
	WithCauseOrRestart               // it is reported once, so a restart ends it even if the cause stays
)

var kinds []Kind

// define adds a row to the table, and returns its code.
func define(k Kind) string {
	kinds = append(kinds, k)
	return k.Code
}

// All returns the table.
func All() []Kind { return slices.Clone(kinds) }

// Of returns the row of a code, and the zero value for an unknown one.
func Of(code string) Kind {
	for _, k := range kinds {
		if k.Code == code {
			return k
		}
	}
	return Kind{}
}

// Hint returns what to do about an alarm with a cause, which may be empty or unknown. The advice for a cause holds under any code, since
// one cause can put a mirror into several states.
func Hint(code, cause string) string {
	for _, k := range kinds {
		if advice, known := k.ByCause[cause]; known {
			return advice
		}
	}
	return Of(code).Hint
}

// Because returns a code with its cause, for parts whose callback takes only a code and a message.
func Because(code, cause string) string { return code + " " + cause }

// CutCause is the inverse of Because. The cause of a plain code is empty.
func CutCause(text string) (code, cause string) {
	code, cause, _ = strings.Cut(text, " ")
	return code, cause
}

// OfMirrorState returns the code that a mirror in a bad state raises.
func OfMirrorState(state string) string { return "mirror-" + state }

// IsOfMirror reports whether an alarm is about a mirror or its commands. It goes by the name, so it also knows the codes of later releases.
func IsOfMirror(code string) bool {
	return strings.HasPrefix(code, "mirror-") || strings.HasPrefix(code, "trigger-")
}
