package spec

import (
	"fmt"
	"slices"

	"syncagent/internal/selfpath"
	"syncagent/internal/text/placeholder"
)

// UnknownPlaceholders returns the faults of a path or text with a placeholder that nothing fills in. They are no part of Check: an
// entry that is in force keeps running, and only commands refuse it.
func (r *Registration) UnknownPlaceholders() (faults []Fault) {
	for _, s := range []struct{ key, text string }{{"path", r.Path}, {"text", r.Text}} {
		if err := placeholder.Check(s.text, selfpath.Word, Address); err != nil {
			faults = append(faults, Fault{Key: s.key, Message: err.Error(), Level: Warns})
		}
	}
	return faults
}

// CheckPlaceholders returns an error if one of some registrations has an unknown placeholder, unless its path and text are in force.
func CheckPlaceholders(all, inForce []Registration) error {
	for _, r := range all {
		isSame := func(old Registration) bool { return old.Path == r.Path && old.Text == r.Text }
		if faults := r.UnknownPlaceholders(); len(faults) > 0 && !slices.ContainsFunc(inForce, isSame) {
			return fmt.Errorf("registration %s: %s: %s", r.Title(), faults[0].Key, faults[0].Message)
		}
	}
	return nil
}

// Unescaped returns the path or text of a registration without the backslashes of its literal placeholders.
func Unescaped(text string) string { return placeholder.Unescape(text, selfpath.Word, Address) }
