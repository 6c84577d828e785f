package policyedit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// Diff prints what a file would change: lines, rights and values.
func Diff(ctx context.Context, env *cli.Env, args []string) error {
	file, err := readFile(env, args[0])
	if err != nil {
		return err
	}
	text := file.text
	now, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	p := &change{network: now.Network}
	p.startFrom(now)
	completed, err := p.prepare(ctx, env, file.name, text)
	if err != nil {
		return err
	}
	next, err := acl.Parse(completed)
	if err != nil {
		return err
	}
	undone, err := p.undoneBy(ctx, env, text, next)
	if err != nil {
		return err
	}
	completed, _, err = p.closeWaysBack(ctx, env, completed, next)
	if err != nil {
		return err
	}
	text, err = p.carryKeeps(ctx, env, text, completed, lossOptions{})
	if err != nil {
		return err
	}
	if err := p.set(text); err != nil {
		return err
	}
	var changes []*apiv1.PathChange
	e, err := settle(ctx, env, p, lossOptions{}, previewOptions{rights: true, askReaders: true, changes: &changes})
	if err != nil {
		return cli.NeedsRead(err, "/")
	}
	removed, err := p.warnOfLostServices(ctx, env)
	if err != nil {
		return err
	}
	show := func(result map[string]any, words ...any) {
		env.Show(result, func() { fmt.Fprintln(env.Stdout, words...) })
	}
	for _, d := range differencesOf(acl.Changes(now.File, p.next), e.rights) {
		d.show(env)
	}
	slices.SortFunc(changes, func(a, b *apiv1.PathChange) int { return cmp.Compare(a.GetPath(), b.GetPath()) })
	lost := 0
	for _, change := range changes {
		sign := "~"
		if change.GetLost() != "" {
			sign = "!"
			lost++
		}
		show(map[string]any{
			"type": "path", "path": change.GetPath(), "now": change.GetNow().GetVersion(), "then": change.GetThen().GetVersion(), "lost": change.GetLost(),
		}, sign, cmp.Or(change.GetPath(), "(a path that this agent may not read)")+" ", versionLine(change.GetNow()), "->", versionLine(change.GetThen()))
	}
	for _, l := range e.reads {
		env.Show(map[string]any{"type": "readers", "subjects": l.Who, "path": l.Prefix, "paths": l.Paths, "unseen": l.Unseen}, func() {}) // people get warnings
	}
	env.Note("%d paths would change here, %d of them would lose their value", len(changes), lost)
	for _, line := range slices.Concat(p.takeWarnings(), e.undeletedLines(), e.displacingLines(), e.stranded(), exposures(p, e), lossLines(e.reads, 0)) {
		env.Warn("%s", line)
	}
	if len(undone) > 0 {
		env.Warn("%s", cli.Listed("`syncagent acl apply` refuses this file, because it would undo these later changes", undone))
	}
	for _, group := range removed {
		env.Warn("`syncagent acl apply` refuses to remove %s while the services file has services for it", group)
	}
	return nil
}

// Difference is a line or a right that a policy would gain or lose.
type Difference struct {
	Text   string         // for people
	Fields map[string]any // for -o json
}

func (d Difference) show(env *cli.Env) {
	env.Show(d.Fields, func() { fmt.Fprintln(env.Stdout, d.Text) })
}

// differencesOf describes the results of acl.Changes and acl.Diff.
func differencesOf(lines []string, rights []acl.RightChange) (all []Difference) {
	for _, line := range lines {
		sign, kind := "> ", "added"
		if line[0] == '-' {
			sign, kind = "< ", "removed"
		}
		all = append(all, Difference{sign + line[2:], map[string]any{"type": kind, "line": line[2:]}})
	}
	for _, r := range rights {
		for _, kind := range []struct {
			sign, name string
			op         acl.Op
		}{{"+", "gained", r.Gained}, {"-", "lost", r.Lost}, {"=", "kept", r.Kept}} {
			if kind.op != 0 {
				all = append(all, Difference{
					fmt.Sprintf("%s %s %s", kind.sign, strings.TrimSpace(r.Subject+" "+r.Path), kind.op),
					map[string]any{"type": kind.name, "subject": r.Subject, "path": r.Path, "operation": kind.op.String()},
				})
			}
		}
	}
	return all
}

// versionLine describes an entry by its author and time.
func versionLine(e *apiv1.Entry) string {
	if e == nil {
		return "nothing"
	}
	return api.AuthorOf(e) + " " + cli.TimeOf(e.GetHlc())
}
