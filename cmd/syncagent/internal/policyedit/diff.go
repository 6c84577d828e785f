package policyedit

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// Diff prints what a file would change: lines, rights and values.
func Diff(ctx context.Context, env *cli.Env, args []string) error {
	file, err := ApplyOptions{}.readFile(env, args[0])
	if err != nil {
		return err
	}
	diff, err := policy.DiffFile(ctx, agent{env}, file.Name, file.Text)
	Show(env, diff.Findings...)
	if err != nil {
		return err
	}
	for _, d := range differencesOf(diff.Lines, diff.Rights) {
		d.show(env)
	}
	lost := 0
	for _, change := range diff.Paths {
		sign := "~"
		if change.GetLost() != "" {
			sign = "!"
			lost++
		}
		env.Show(map[string]any{
			"type": "path", "path": change.GetPath(), "now": change.GetNow().GetVersion(), "then": change.GetThen().GetVersion(), "lost": change.GetLost(),
		}, func() {
			path := cmp.Or(change.GetPath(), "(a path that this agent may not read)")
			fmt.Fprintf(env.Stdout, "%s %s  %s -> %s\n", sign, path, versionLine(change.GetNow()), versionLine(change.GetThen()))
		})
	}
	for _, l := range diff.Losses.Reads {
		env.Show(map[string]any{"type": "readers", "subjects": l.Who, "path": l.Prefix, "paths": l.Paths, "unseen": l.Unseen}, func() {}) // people get warnings
	}
	env.Note("%s would change here, %d of them would lose their value", api.Counted(len(diff.Paths), "path"), lost)
	Show(env, diff.Warnings...)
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
