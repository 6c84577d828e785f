//go:build linux && !client

package deploycmd

import (
	"context"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
)

// state says how far a run has got with a part. The words are those of -o json.
type state string

const (
	unchanged   state = "unchanged"   // the store has it already
	notApplied  state = "not_applied" // it differs, and nothing of it was written
	partly      state = "partly"      // some of it was written
	unconfirmed state = "unconfirmed" // it is stored, and the hosts have refused it or not answered
	applied     state = "applied"     // this run has written it, and the hosts have confirmed it
)

var stateTexts = map[state]string{
	unchanged:   "unchanged",
	notApplied:  "not applied",
	partly:      "partly applied",
	unconfirmed: "stored, but not in force on all hosts",
	applied:     "applied, and in force",
}

// line is the result of one part, or of one directory.
type line struct {
	Part    string `json:"part"`
	Name    string `json:"name"` // of its file or directory
	Prefix  string `json:"prefix,omitempty"`
	State   state  `json:"state"`
	Written bool   `json:"written"` // by this run

	unfinished bool // the run has written only some changes of the directory
}

func (l *line) wrote() { l.State, l.Written = unconfirmed, true }

// progress takes how many changes of a directory the run has written so far.
func (l *line) progress(written, all int) {
	if written == 0 {
		return
	}
	l.wrote()
	l.unfinished = written < all
	if l.unfinished {
		l.State = partly
	}
}

// confirm takes whether the hosts have confirmed what the store has of the part.
func (l *line) confirm(inForce bool) {
	switch {
	case !inForce:
		l.State = unconfirmed
	case l.unfinished:
		l.State = partly
	case l.Written:
		l.State = applied
	default:
		l.State = unchanged
	}
}

// awaited takes the result of a wait for the hosts, and returns it.
func (l *line) awaited(err error) error {
	l.confirm(err == nil)
	return err
}

// report says what is in force at the end of a run, and what is not.
type report struct {
	lines            []*line // in the order of the steps
	policy, services *line
	values           map[*directory]*line
}

func newReport(c *comparison) *report {
	r := &report{values: map[*directory]*line{}}
	add := func(l line, differs bool) *line {
		l.State = unchanged
		if differs {
			l.State = notApplied
		}
		r.lines = append(r.lines, &l)
		return &l
	}
	if c.policy != nil {
		r.policy = add(line{Part: partPolicy, Name: c.Policy}, c.policy.Differs)
	}
	for _, v := range c.values {
		r.values[v.directory] = add(line{Part: partValues, Name: v.Dir, Prefix: v.Prefix}, v.differ())
	}
	if c.Services != "" {
		r.services = add(line{Part: partServices, Name: c.Services}, c.servicesDiffer())
	}
	return r
}

// end prints the report, and returns the error of the command for that of the run.
func (r *report) end(ctx context.Context, env *cli.Env, err error) error {
	cli.ShowTable(env, r.lines, func(l *line) any { return l }, []string{"PART", "NAME", "STATE"}, func(l *line) []string {
		return []string{l.Part, l.Name, stateTexts[l.State]}
	})
	wrote := slices.ContainsFunc(r.lines, func(l *line) bool { return l.Written })
	switch {
	case err == nil && !wrote:
		env.Note("nothing to do")
	case api.CodeOf(err) == api.CodeReplicas:
		e := api.ErrorOf(err)
		hints := slices.DeleteFunc(strings.Split(e.Hint, "\n"), func(hint string) bool { return strings.Contains(hint, "--for ") }) // apply has no such flag
		return e.WithHint("%s", strings.Join(hints, "\n"))
	case err == nil, ctx.Err() != nil, !wrote:
	default:
		e := cli.Classify(ctx, err)
		return api.Errorf("partly", "applied a part, then: %w", err).WithHint("%s", e.Hint)
	}
	return err
}
