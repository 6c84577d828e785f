package aclcmd

import (
	"context"
	"regexp"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
)

// ImportReplds returns the command `syncagent acl import-replds`.
func ImportReplds(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "import-replds FILE",
		Short: "Convert an access list of replds to a policy",
		RunE:  cli.Run(env, runImportReplds),
	}
}

func runImportReplds(_ context.Context, env *cli.Env, args []string) error {
	list, err := cli.ReadLines("access list", args[0], hostcmd.MaxPolicyFile, regexp.MustCompile(`\s/`))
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
	_, err = env.Stdout.Write(text)
	return err
}
