package aclcmd

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

// ImportReplds returns the command `syncagent acl import-replds`.
func ImportReplds(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "import-replds FILE",
		Short: "Convert an access list of replds to a policy",
		Long: `Convert an access list of replds to a policy, and print it. Standard error says what the policy
still needs, and suggests entries of local_rules with which clients keep their certificates.`,
		Example:     `  syncagent acl import-replds replds.acl > converted.txt`,
		Annotations: cli.Manual("coming-from.md#replds"),
		RunE:        cli.Run(env, runImportReplds),
	}
}

func runImportReplds(_ context.Context, env *cli.Env, args []string) error {
	list, err := env.ReadLines("access list", args[0], signing.MaxPolicyFile, regexp.MustCompile(`\s/`))
	if err != nil {
		return err
	}
	text, needs, err := acl.ImportReplds(list)
	if err != nil {
		return api.Errorf(api.CodeBadPolicy, "%s: %w", args[0], err)
	}
	for _, n := range needs {
		env.Note("the policy still needs %s", n)
	}
	policy, err := acl.Parse(text)
	if err != nil {
		return err
	}
	suggestLocalRules(env, clientRules(policy))
	_, err = env.Stdout.Write(text)
	return err
}

// clientRules returns the rules of a converted list by the common name that they are for. It leaves out the peers, which need keys.
func clientRules(policy *acl.File) map[string][]acl.Rule {
	clients := map[string][]acl.Rule{}
	for _, r := range policy.Rules {
		name := "cn:" + r.Subject
		if acl.IsSubject(name) && !acl.IsSubject(r.Subject) && !strings.HasPrefix(r.Subject, "@") {
			clients[name] = append(clients[name], r)
		}
	}
	maps.DeleteFunc(clients, func(_ string, rules []acl.Rule) bool {
		return slices.ContainsFunc(rules, func(r acl.Rule) bool { return r.Op == acl.Peer })
	})
	return clients
}

// suggestLocalRules prints entries that give the clients exactly the rights of their rules.
func suggestLocalRules(env *cli.Env, clients map[string][]acl.Rule) {
	if len(clients) == 0 {
		return
	}
	var entries strings.Builder
	for _, name := range slices.Sorted(maps.Keys(clients)) {
		var texts []string
		var all acl.Op
		for _, r := range clients[name] {
			texts = append(texts, strconv.Quote(r.Path+" "+r.Op.String()))
			all |= r.Op
		}
		fmt.Fprintf(&entries, "\n  - {user: %q, rules: [%s]}", name, strings.Join(texts, ", "))
		if all == acl.Write {
			entries.WriteString("  # enough for put and batch; import needs rw")
		}
	}
	env.Note("instead of keys and lines in the policy, clients can use their certificates. Add this to syncagent.yaml on the hosts that they call,\n"+
		"and let those hosts read and write the paths:\nlocal_rules:%s", entries.String())
}
