package aclcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
)

// Can returns the command `syncagent acl can`.
func Can(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "can WHO OPERATION PATH",
		Short: "Say whether somebody may read or write a path, and why",
		Long: `Check whether the policy in force lets someone read or write a path, and show the rules that
decide it.

WHO is a name that the policy gives to a key, or a name in a client certificate such as
cn:grafana. OPERATION is read, write or rw. The exit code is 4 if it is not allowed.`,
		Example: "  syncagent acl can web2 read /certs/web",
		RunE:    cli.Run(env, runCan),
	}
}

func runCan(ctx context.Context, env *cli.Env, args []string) error {
	who, word, at := args[0], args[1], args[2]
	if strings.HasPrefix(word, "/") { // an operation never does
		word, at = at, word
	}
	want, ok := map[string]acl.Op{"read": acl.Read, "r": acl.Read, "write": acl.Write, "w": acl.Write, "rw": acl.Read | acl.Write}[word]
	if !ok {
		return cli.Usagef("operation %q: want read, write or rw", word)
	}
	path, err := record.CleanPrefix(at)
	if err != nil {
		return err
	}
	now, err := env.AskPolicy(ctx, &apiv1.ShowRequest{Subject: who, Paths: []string{path}})
	if err != nil {
		return err
	}
	out := false
	if !acl.IsSubject(who) {
		key, err := findKey(now, who)
		if err != nil {
			return err
		}
		who = cmp.Or(now.All.AliasOf(key), who)
		out = now.All.HasKey(key) && !now.Live(key)
	}
	var has acl.Op
	rules := []map[string]any{}
	text, tooWeak := "", ""
	for _, r := range now.Rules {
		op := acl.Op(r.GetOperations())
		has |= op
		rules = append(rules, map[string]any{"line": r.GetLine(), "who": r.GetSubject(), "path": r.GetPath(), "operation": op.String()})
		text += fmt.Sprintf("line %d: %s %s %s\n", r.GetLine(), r.GetSubject(), r.GetPath(), op)
		tooWeak += fmt.Sprintf("line %d allows only %s: %s %s %[2]s\n", r.GetLine(), op, r.GetSubject(), r.GetPath())
	}
	allowed := want&^has == 0
	// Above a refusal, a rule reads like a grant, so a terminal gets it among the hints. Scripts read it from standard output.
	if allowed || env.JSON() || !env.Stdout.IsTerminal() {
		tooWeak = ""
	} else {
		text = ""
	}
	env.Show(map[string]any{"allowed": allowed, "rules": rules}, func() { fmt.Fprint(env.Stdout, text) })
	if allowed {
		return nil
	}
	denied := api.Errorf(api.CodeDenied, "%s may not %s %s", who, word, path)
	if out {
		return denied.WithHint("this key is revoked, retired or removed, so no rule applies to it")
	}
	return denied.WithHint("%sa rule such as `%s %s %s` allows it: syncagent acl show > FILE, add it, syncagent acl apply FILE", tooWeak, who, path, word)
}
