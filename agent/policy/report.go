package policy

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/text/printable"
)

// Report is what a plan has found out.
type Report struct {
	Findings   []Finding // to show in this order, before the question or the refusal
	Question   *Question // to show before the text is signed; nil: there is none
	Afterwards []Finding // to show once the text is in force

	Losses    Losses
	Leftovers Leftovers        // to delete once the text is in force
	Unseen    bool             // a host that loses its place may have more registrations, which the agent or the caller may not read
	Closed    []acl.Invitation // retired by the text, because a host that it puts out could return by them

	StaysAdmin string // the name of a key that the change revokes or retires, and that is also an admin key, which no policy ends

	// Each of these comes from one edit.
	Invitation string // the name that Invite has chosen
	Revoked    Target // the key that Revoke means
	Unchecked  error  // why Revoke may have left keep lines of that key
}

// Finding is one message about a change.
type Finding struct {
	Level Level
	Text  string
}

// Level says how much attention a finding needs.
type Level int

// The levels of findings.
const (
	Note    Level = iota // what the change does, as it was asked to
	Warning              // what the admin may not expect
	Hint                 // what to do about the warning before it
)

// Question asks the admin to confirm a change.
type Question struct {
	Risks    []Finding // they need a yes, even from a script; see Unconfirmed
	Warnings []Finding // a script continues despite them
	Hint     string    // may be empty
	Action   string    // what the admin confirms, such as "put this policy in force"
	Accept   string    // the flags that accept the risks, for the refusal; empty: -y
	Harmless bool      // the warnings are only to be shown, and need no answer
}

// Unconfirmed returns the refusal of a change with risks that nobody can confirm.
func (q *Question) Unconfirmed() error {
	var lines []string
	for _, r := range q.Risks {
		lines = append(lines, r.Text)
	}
	return refusal(ErrUnconfirmed, codeWouldLose, strings.Join(lines, "\n"), "nothing is changed; accept this with "+cmp.Or(q.Accept, "-y"))
}

// A guard refuses a text with an *api.Error that wraps one of these errors. If several apply, it is the first of this list.
var (
	ErrOutdated     = errors.New("the file would undo changes that it has not seen")
	ErrEndsServices = errors.New("a group with services would be removed")
	ErrCutsServices = errors.New("a running service would lose its rule")
	ErrNoRoom       = errors.New("the keep lines do not fit")
	ErrVoids        = errors.New("values or deletes would become void")
	ErrStrands      = errors.New("values would be left on no host")
	ErrDisplaces    = errors.New("void versions would replace present ones")
	ErrReadmits     = errors.New("retired keys or ended invitations would return")
	ErrUnconfirmed  = errors.New("a risk is not confirmed")
)

const codeWouldLose = "would_lose"

func refusal(reason error, code api.Code, message, hint string) error {
	return &api.Error{Code: code, Message: message, Hint: hint, Err: reason}
}

func (r *Report) note(format string, args ...any) { r.add(Note, format, args...) }
func (r *Report) warn(format string, args ...any) { r.add(Warning, format, args...) }
func (r *Report) hint(format string, args ...any) { r.add(Hint, format, args...) }

func (r *Report) add(level Level, format string, args ...any) {
	r.Findings = append(r.Findings, Finding{level, fmt.Sprintf(format, args...)})
}

// noteAfterwards adds a note that is true only once the text is in force.
func (r *Report) noteAfterwards(format string, args ...any) {
	r.Afterwards = append(r.Afterwards, Finding{Note, fmt.Sprintf(format, args...)})
}

// warnings makes a warning of each line.
func warnings(lines ...string) (all []Finding) {
	for _, line := range lines {
		all = append(all, Finding{Warning, line})
	}
	return all
}

// caution adds a warning that is reason enough for a question.
func (p *change) caution(format string, args ...any) {
	p.cautions = append(p.cautions, Finding{Warning, fmt.Sprintf(format, args...)})
}

// cautionOf is caution for a list of lines, if there are any.
func (p *change) cautionOf(what string, lines []string) {
	if len(lines) > 0 {
		p.caution("%s", printable.Listed(what, lines))
	}
}

func (p *change) takeCautions() []Finding {
	cautions := p.cautions
	p.cautions = nil
	return cautions
}

// risk adds losses that even a script must confirm.
func (p *change) risk(lines ...string) {
	p.risks = append(p.risks, warnings(lines...)...)
}
