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
	"syncagent/cmd/syncagent/internal/signing"
)

func Diff(ctx context.Context, env *cli.Env, args []string) error {
	text, err := signing.ReadPolicy(args[0])
	if err != nil {
		return err
	}
	file, err := parseWritten(args[0], text)
	if err != nil {
		return err
	}
	now, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	p := &change{network: now.Network}
	p.startFrom(now)
	completed, err := p.completeAndTest(ctx, env, args[0], text, file)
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
	for _, change := range acl.Changes(now.File, p.next) {
		sign, kind := ">", "added"
		if change[0] == '-' {
			sign, kind = "<", "removed"
		}
		show(map[string]any{"type": kind, "line": change[2:]}, sign, change[2:])
	}
	for _, r := range e.rights {
		for _, kind := range []struct {
			sign, name string
			op         acl.Op
		}{{"+", "gained", r.Gained}, {"-", "lost", r.Lost}, {"=", "kept", r.Kept}} {
			if kind.op != 0 {
				show(map[string]any{"type": kind.name, "subject": r.Subject, "path": r.Path, "operation": kind.op.String()},
					kind.sign, strings.TrimSpace(r.Subject+" "+r.Path), kind.op)
			}
		}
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

// versionLine describes an entry by its author and time.
func versionLine(e *apiv1.Entry) string {
	if e == nil {
		return "nothing"
	}
	return api.AuthorOf(e) + " " + cli.TimeOf(e.GetHlc())
}
