package aclcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// A policy can take away values, whose authors may not write there any more, and rights to read. These functions find out before it is
// signed.

// preview calls fn for every path whose visible version would change on the agent, and returns what readers would lose.
func preview(ctx context.Context, env *cli.Env, p *change, fn func(*apiv1.PathChange) error) ([]acl.ReadLoss, error) {
	ctx, cancel := env.WithShortTimeout(ctx) // a revocation must not wait for it
	defer cancel()
	live := map[string]acl.Live{}
	err := cli.Receive(ctx, env, env.Agent().Policy.Preview, &apiv1.PreviewRequest{Text: p.text}, func(r *apiv1.PreviewResponse) error {
		for _, one := range r.GetChanges() {
			if err := fn(one); err != nil {
				return err
			}
		}
		for _, l := range r.GetLive() {
			live[l.GetPrefix()] = acl.Live{Paths: int(l.GetPaths()), Unseen: int(l.GetUnseen())}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	unread := func(r acl.RightChange) bool { return r.Lost&acl.Read != 0 }
	if len(live) == 0 && slices.ContainsFunc(acl.Diff(p.before, p.after), unread) { // an agent that does not count yet
		env.Warn("some hosts would lose read rights; this agent is too old to count the paths: `syncagent acl diff` lists the rights")
	}
	return acl.ReadLosses(p.before, p.after, live), nil
}

// lossOptions choose what happens to values and read rights that a new policy would take away.
type lossOptions struct {
	keep, drop, yes bool
	valuesOnly      bool   // who loses read rights needs no question
	revokes         string // the key whose values are void; empty: none
}

func (f *lossOptions) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.keep, "keep", false, "keep the live values that would be lost")
	cmd.Flags().BoolVar(&f.drop, "drop", false, "drop the live values that would be lost")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation if hosts would lose read rights")
	cmd.MarkFlagsMutuallyExclusive("keep", "drop")
}

// guardLoss refuses a text under which live values would be lost, or adds lines that keep them. If hosts would lose the
// right to read live paths, it asks the user. A revocation only the answer of a user on a terminal can stop.
func guardLoss(env *cli.Env, o lossOptions) func(context.Context, *change) error {
	return func(ctx context.Context, p *change) error {
		var lost losses
		reads, err := preview(ctx, env, p, lost.add)
		if o.valuesOnly {
			reads = nil
		}
		warnings, hint, question := lossLines(reads, 5), fmt.Sprintf("`syncagent acl revert %d` undoes this", p.before.Serial()), "put this policy in force"
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case o.revokes != "":
			hint, question = "", "permanently revoke "+o.revokes
			if lost.count > 0 {
				warnings = slices.Insert(warnings, 0, lost.void(o.revokes))
			}
			if key, err := p.before.File().Find(o.revokes); err == nil && p.before.Live(key) {
				hint = fmt.Sprintf("if the host was only wiped, use `syncagent acl retire %s`: it keeps what the host wrote", shell.Quote(o.revokes))
			}
		case o.drop:
		case err != nil:
			return err
		case lost.count > 0:
			if err := keepValues(env, p, lost, o.keep); err != nil {
				return err
			}
		}
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("cannot tell what would be lost: %v", err))
		}
		if len(warnings) == 0 && o.revokes == "" {
			return nil
		}
		return env.WarnAndAsk(o.yes, warnings, hint, question)
	}
}

func keepValues(env *cli.Env, p *change, lost losses, keep bool) (err error) {
	if !keep {
		return api.Errorf("would_lose", "%s", lost).
			WithHint("--keep keeps these values, --drop drops them; `syncagent acl diff FILE` lists them")
	}
	p.text, err = acl.AddKeeps(p.text, lost.versions)
	if errors.Is(err, acl.ErrTooManyKeeps) {
		return tooManyKeeps(fmt.Errorf("%w: %d values would be lost", acl.ErrTooManyKeeps, lost.count))
	}
	if err == nil {
		env.Note("kept %d values", lost.count)
	}
	return err
}

// lossLines describes who would lose what, in at most limit lines; 0 means no limit.
func lossLines(reads []acl.ReadLoss, limit int) (lines []string) {
	for i, l := range reads {
		if limit > 0 && i == limit {
			return append(lines, "more read rights would be lost")
		}
		who := strings.Join(l.Who, " and ")
		if len(l.Who) > 2 {
			who = fmt.Sprintf("%s and %d others", l.Who[0], len(l.Who)-1)
		}
		line := fmt.Sprintf("%s would lose %s of %s", who, api.Counted(l.Paths, "path"), l.Prefix)
		if l.Prefix == "" {
			line = who + " would get no more changes: no `peer` rule covers them"
		}
		if l.Unseen > 0 {
			line += fmt.Sprintf("; this agent cannot read %d of them, some of which may be deleted", l.Unseen)
		}
		lines = append(lines, line)
	}
	return lines
}

// maxExamples bounds the paths that are named of lost values.
const maxExamples = 5

// losses are live values that a policy would take away.
type losses struct {
	count, hidden int // hidden: at paths that this agent may not read
	older         int // paths that would show an older value instead
	examples      []string
	versions      []acl.Keep // at most one more than a policy can keep
}

func (l *losses) add(change *apiv1.PathChange) error {
	if change.GetLost() == "" {
		return nil
	}
	l.count++
	if change.GetThen() != nil {
		l.older++
	}
	if p := change.GetPath(); p == "" {
		l.hidden++
	} else if len(l.examples) < maxExamples {
		l.examples = append(l.examples, p)
	}
	if len(l.versions) > acl.MaxKeeps {
		return nil
	}
	v, _, err := record.ParseVersion(change.GetLost())
	l.versions = append(l.versions, acl.Keep{Version: v})
	return err
}

func (l losses) String() string {
	return "this would lose " + api.Counted(l.count, "live value") + l.where()
}

// void describes the values that are lost with the key that wrote them.
func (l losses) void(who string) string {
	text := fmt.Sprintf("%s by %s would be permanently lost on all hosts", api.Counted(l.count, "live value"), who) + l.where()
	if l.older > 0 {
		text += fmt.Sprintf("; %d of these paths would fall back to what others wrote before", l.older)
	}
	return text
}

// where names some of the paths.
func (l losses) where() (text string) {
	if len(l.examples) > 0 {
		slices.Sort(l.examples)
		text = ": " + strings.Join(l.examples, ", ")
	}
	if l.count-l.hidden > len(l.examples) {
		text += ", ..."
	}
	if l.hidden > 0 {
		text += fmt.Sprintf("; %d at paths that this agent may not read", l.hidden)
	}
	return text
}

func tooManyKeeps(err error) *api.Error {
	return api.Errorf(api.CodeTooLarge, "%w", err).
		WithHint("a version without its index keeps the whole write; or write the values again with a trusted identity before\n" +
			"you change the policy: `syncagent mirror PREFIX DIR --once`, check the files, `syncagent import DIR PREFIX`")
}
