package registration

import (
	"errors"
	"fmt"

	"syncagent/internal/alarmcode"
)

// fault is an error with its cause, which is a word of package alarmcode. Unlike the text, the cause is for every caller.
type fault struct{ cause, text string }

func (f fault) Error() string { return f.text }

var (
	errNoName   = errors.New("the policy has no name for this host yet")
	errClash    = fault{alarmcode.CauseClash, "an earlier entry of this host has the same name or path"}
	errNoRule   = fault{alarmcode.CauseNoRule, "the policy has no rule that lets this host write its path: add one with `syncagent acl edit`"}
	errUnprobed = fault{alarmcode.CauseUnprobed, "its probe does not run: `systemctl status syncagent-services` says why"}
)

// Alarm is what is wrong with one registration.
type Alarm struct {
	Title, Path    string
	Position       string // in the status, such as "registrations[0]"; empty: the entry is gone
	Cause, Message string
}

// alarmOf returns the alarm about the entry with a title. I is its index in the status, or -1 if the entry is gone.
func alarmOf(title string, i int, path string, err error) Alarm {
	a := Alarm{Title: title, Path: path, Message: "registration " + title + ": " + err.Error(), Cause: alarmcode.CauseUnwritten}
	if f, known := errors.AsType[fault](err); known {
		a.Cause = f.cause
	}
	if i >= 0 {
		a.Position = fmt.Sprintf("registrations[%d]", i)
	}
	return a
}
