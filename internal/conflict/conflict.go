// Package conflict describes two changes of one path, of which the winner was made without knowing the loser.
//
// The last write wins in any case. Three parts see to it that a person learns of the loser:
//
//   - The store notices a version that arrives below one of its own (crdtstore/conflicts.go).
//   - A mirror in mode both notices a version that meets a local change which is not published yet. It also saves the losers of both
//     kinds (sync/mirror/conflicts.go).
//   - The agent hands conflicts to its mirrors, and reports those that they have saved (agent/mirrors/mirrorset/conflicts.go).
//
// A conflict stays open until it is reported, so a crash at any point only repeats a step. Nothing here blocks.
package conflict

import (
	"fmt"

	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// MaxBatch is the most conflicts in a list of a Request or in its answer.
const MaxBatch = 250

// Kind says what has lost against what. Files and messages have these numbers.
type Kind uint32

// The kinds.
const (
	EditToEdit Kind = iota
	EditToRemoval
	RemovalToEdit
)

// ID names a conflict between this host and another one.
type ID struct {
	Path    string
	Other   record.Version // the change of the other host
	OwnLost bool           // the loser is a change of this host that was not published yet
}

// Conflict is one loser. At most one of Copy and Kept is set, once a mirror has saved it.
type Conflict struct {
	ID
	Kind      Kind
	Host      string // the author of Other; the agent sets it
	Elsewhere bool   // the loser's content is not on this host
	Exposed   bool   // the loser is private, and the path shows a public value; the agent sets it for the report
	Copy      string // the path of its conflict copy
	Kept      string // the file in the mirror's state directory that has it
}

// Request is what a mirror tells its agent. At most one of Found and Saved is set. With neither, the answer has the conflicts that the store has noticed.
type Request struct {
	Include, Exclude []string // the patterns of the mirror, relative to its prefix

	Found []Conflict // by the mirror; the answer has those that count and are not reported yet
	Saved []Conflict // to be reported; the answer is empty
}

// Message says what has happened. Self is the name of this host.
func (c *Conflict) Message(self string) string {
	loser, winner := c.Host, self
	if c.OwnLost {
		loser, winner = self, c.Host
	}
	lost, won := "an edit", "an edit"
	switch {
	case c.Kind == RemovalToEdit:
		lost = "a removal"
	case c.Elsewhere:
		lost = "a change" // only the content tells an edit from a removal
	}
	if c.Kind == EditToRemoval {
		won = "a removal"
	}
	return fmt.Sprintf("conflict at %s: %s on %s lost to %s on %s", c.Path, lost, loser, won, winner)
}

// Hint says how to get the loser back.
func (c *Conflict) Hint() string {
	switch {
	case c.Kind == RemovalToEdit:
		return "if the file should go, remove it again"
	case c.OwnLost, c.Elsewhere: // the store of this host has no version to restore
		return c.whereabouts()
	}
	hint := fmt.Sprintf("`syncagent restore %s %s` brings it back; %s", shell.Quote(c.Path), shell.Quote(c.Other.String()), c.whereabouts())
	if c.Exposed {
		return "the lost edit was private, and the winner was public: if its file is secret and still public, run `chmod o-r` on it. " + hint
	}
	return hint
}

// whereabouts says where a lost edit can be read.
func (c *Conflict) whereabouts() string {
	get := fmt.Sprintf("syncagent get %s %s", shell.Quote(c.Path), shell.Quote(c.Other.String()))
	switch {
	case c.Copy != "":
		return "the lost edit was copied beside the file: syncagent get " + shell.Quote(c.Copy)
	case c.Kept != "":
		return "the lost edit is kept for 30 days in " + shell.Quote(c.Kept)
	case c.OwnLost:
		return "look for the lost edit among the mirror's replaced files, and in: syncagent history " + shell.Quote(c.Path)
	case c.Elsewhere:
		return "the lost content is not on this host; " + c.Host + " has it while its history lasts, so run there: " + get
	}
	return "the lost edit is only in the history: " + get
}
