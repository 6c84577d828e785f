package policy

import (
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
)

// LoggedText is a text that the agent keeps.
type LoggedText struct {
	*acl.Signed
	InForce, Untrusted, Unmerged bool
	Taken                        time.Time // by this agent; zero if it does not know
}

// ParseLog returns the texts of an answer to Log.
func ParseLog(r *apiv1.LogResponse) (log []LoggedText, err error) {
	for _, t := range r.GetTexts() {
		signed, err := acl.ParseSigned(t.GetSigned())
		if err != nil {
			return nil, err
		}
		text := LoggedText{Signed: signed, InForce: t.GetInForce(), Untrusted: t.GetUntrusted(), Unmerged: t.GetUnmerged()}
		if t.GetTaken() != nil {
			text.Taken = t.GetTaken().AsTime()
		}
		log = append(log, text)
	}
	return log, nil
}

// NameOf names a signed text in a message.
func NameOf(text *acl.Signed) string {
	return fmt.Sprintf("policy %d (%x)", text.Serial, text.Hash[:6])
}

// MissingChanges returns the changes of a fork that a text lacks. If the log no longer has a text from before the fork, these are all
// lines in which the two differ.
func MissingChanges(text *acl.File, inForce, fork *acl.Signed, log []LoggedText) []string {
	differences := acl.Changes(text, fork.File)
	base := slices.IndexFunc(log, func(t LoggedText) bool { return inForce.Descends(t.Signed) && fork.Descends(t.Signed) })
	if base < 0 {
		return differences
	}
	changes := acl.Changes(log[base].File, fork.File)
	return slices.DeleteFunc(differences, func(line string) bool {
		_, changed := slices.BinarySearch(changes, line)
		return !changed
	})
}
