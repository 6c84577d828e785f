package aclcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// Can returns the command `syncagent acl can`.
func Can(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "can [WHO] OPERATION PATH",
		Short: "Check who may read or write a path, and by which rule",
		Long: `Check whether the policy lets someone read or write a path, and show the rules that decide it.
OPERATION is read, write or rw. The exit code is 4 if it is not allowed.`,
		Example: `  # May web2 read the certificates?
  syncagent acl can web2 read /certs/web

  # Who may write them?
  syncagent acl can write /certs/web`,
		RunE: cli.Run(env, runCan),
	}
}

func runCan(ctx context.Context, env *cli.Env, args []string) error {
	word, at := args[len(args)-2], args[len(args)-1]
	if strings.HasPrefix(word, "/") { // an operation never does
		word, at = at, word
	}
	want, ok := map[string]acl.Op{"read": acl.Read, "r": acl.Read, "write": acl.Write, "w": acl.Write, "rw": acl.Read | acl.Write}[word]
	if !ok && len(args) == 2 && !strings.HasPrefix(at, "/") {
		return cli.Usagef("missing PATH").WithHint("usage: syncagent acl can [WHO] OPERATION PATH")
	}
	if !ok {
		return cli.Usagef("operation %q: want read, write or rw", word).WithHint("usage: syncagent acl can [WHO] OPERATION PATH")
	}
	path, err := record.CleanPrefix(at)
	if err != nil {
		return err
	}
	if len(args) == 2 {
		return listWhoCan(ctx, env, want, path)
	}
	who := args[0]
	now, err := env.AskPolicy(ctx, &apiv1.ShowRequest{Subject: who, Paths: []string{path}})
	if err != nil {
		return err
	}
	out := false
	if !acl.IsSubject(who) {
		key, err := policy.FindKey(now, who)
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
	if acl.IsSubject(who) && want != acl.Read {
		return denied.WithHint("%sthe policy can only let such a name read; local_rules of an agent can let it write, which acl can does not see", tooWeak)
	}
	return denied.WithHint("%sa rule such as `%s %s %s` allows it: syncagent acl show > FILE, add it, syncagent acl apply FILE", tooWeak, who, path, word)
}

// holder is somebody who has a right.
type holder struct {
	Name   string `json:"name"`
	PeerID string `json:"peer_id,omitempty"` // empty for a name in a certificate
	Member bool   `json:"member"`
}

// listWhoCan prints the names that have all these rights at a path.
func listWhoCan(ctx context.Context, env *cli.Env, want acl.Op, path string) error {
	now, err := env.Policy(ctx, path)
	if err != nil {
		return err
	}
	var holders []holder
	for _, id := range now.All.Identities {
		if now.May(id.Key, want, path) {
			holders = append(holders, holder{id.Alias, id.Key.String(), now.Member(id.Key)})
		}
	}
	for _, r := range now.File.Rules { // certificates can only read, and only by rules that name them
		if acl.IsSubject(r.Subject) && want == acl.Read && r.Op&acl.Read != 0 && reaches(r.Path, path) {
			holders = append(holders, holder{Name: r.Subject})
		}
	}
	slices.SortFunc(holders, func(a, b holder) int { return cmp.Compare(a.Name, b.Name) })
	for _, h := range slices.Compact(holders) {
		env.Show(h, func() { fmt.Fprintln(env.Stdout, h.Name) })
	}
	var others []string
	if want == acl.Read {
		others = slices.Concat(readersOfParts(now, path), invitedReaders(now, path))
	}
	if len(holders)+len(others) == 0 {
		env.Note("nobody may %s %s", want, path)
	}
	for _, line := range others {
		env.Note("%s", line)
	}
	return nil
}
