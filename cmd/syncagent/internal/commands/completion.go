package commands

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/usertext"
)

var shells = []string{"bash", "zsh", "fish", "powershell"}

// completionCommand returns the command `syncagent completion`.
func completionCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "completion SHELL",
		Short: "Print a completion script for bash, zsh, fish or powershell",
		Long: `Print a completion script for a shell. It also completes paths, which it reads from the agent.
The packages install these scripts.`,
		Example: `  source <(syncagent completion bash)

  syncagent completion zsh > "${fpath[1]}/_syncagent"

  syncagent completion fish > ~/.config/fish/completions/syncagent.fish

  syncagent completion powershell | Out-String | Invoke-Expression`,
		Annotations: cli.Manual("install.md#packages"),
		ValidArgs:   shells,
		RunE:        cli.Run(env, runCompletion),
	}
}

func runCompletion(_ context.Context, env *cli.Env, args []string) error {
	root, shell := env.Program.Root(), args[0]
	switch shell {
	case "bash":
		return root.GenBashCompletionV2(env.Stdout, true)
	case "zsh":
		return root.GenZshCompletion(env.Stdout)
	case "fish":
		return root.GenFishCompletion(env.Stdout, true)
	case "powershell":
		return root.GenPowerShellCompletionWithDesc(env.Stdout)
	}
	return cli.Usagef("unknown shell %q: bash, zsh, fish or powershell", shell).
		WithHint("did you mean `syncagent completion %s`?", cmp.Or(usertext.Nearest(shell, shells), "bash"))
}
