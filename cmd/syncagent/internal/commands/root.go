//go:build linux && !client

package commands

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/datacmd"
	"syncagent/cmd/syncagent/internal/deploycmd"
	"syncagent/cmd/syncagent/internal/erasecmd"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/mirrorcmd"
	"syncagent/cmd/syncagent/internal/rolloutcmd"
	"syncagent/cmd/syncagent/internal/servicescmd"
	"syncagent/cmd/syncagent/internal/statuscmd"
	"syncagent/cmd/syncagent/internal/valuecmd"
)

// Add builds the command tree. The sections appear in the help in this order; within one, the help sorts the commands.
func Add(env *cli.Env, root *cobra.Command) {
	top(env, root, "data", "Read and write:", builders{
		"put":    valuecmd.Put,
		"get":    valuecmd.Get,
		"ls":     valuecmd.Ls,
		"rm":     valuecmd.Rm,
		"edit":   valuecmd.Edit,
		"cp":     valuecmd.Cp,
		"mv":     valuecmd.Mv,
		"diff":   valuecmd.Diff,
		"watch":  valuecmd.Watch,
		"log":    deploycmd.Log,
		"undo":   deploycmd.Undo,
		"erase":  erasecmd.Erase,
		"import": importCommand(mirrorcmd.Push),
		"export": datacmd.Export,
		"mirror": nest(mirrorcmd.Mirror,
			mirrorcmd.Confirm,
			mirrorcmd.Reset,
		),
		"render": mirrorcmd.Render,
		"rollout": nest(rolloutcmd.Rollout,
			rolloutcmd.Start,
			rolloutcmd.Status,
			rolloutcmd.Continue,
			rolloutcmd.Stop,
		),
	})
	top(env, root, "setup", "Set up and run:", builders{
		"init":  hostcmd.Init,
		"join":  hostcmd.Join,
		"agent": hostcmd.Agent,
		"config": nest(hostcmd.Config,
			hostcmd.ConfigCheck,
			hostcmd.ConfigShow,
			hostcmd.ConfigClient,
			hostcmd.ConfigSchema,
			hostcmd.ConfigPrepare,
		),
		"playground": hostcmd.Playground,
		"backup":     datacmd.Backup,
		"services": nest(mirrorcmd.Services,
			servicescmd.Apply,
			servicescmd.Edit,
			servicescmd.Show,
			servicescmd.Enable,
			servicescmd.Disable,
			servicescmd.Convert,
			servicescmd.Follow,
			mirrorcmd.ServicesRemove,
		),
		"acl": aclCommand,
	})
	top(env, root, "look", "Monitor and troubleshoot:", builders{
		"status": statuscmd.Status,
		"hosts":  statuscmd.Hosts,
		"doctor": statuscmd.Doctor,
	})
	top(env, root, cli.RareSection, "Less often:", builders{
		"plan":           deploycmd.Plan,
		"apply":          deploycmd.Apply,
		"save":           deploycmd.Save,
		"history":        valuecmd.History,
		"restore":        valuecmd.Restore,
		"batch":          valuecmd.Batch,
		"compact":        datacmd.Compact,
		"restore-backup": datacmd.RestoreBackup,
		"reload":         hostcmd.Reload,
		"token":          hostcmd.Token,
		"leave":          hostcmd.Leave,
		"registrations": nest(hostcmd.Registrations,
			hostcmd.RegistrationsPause,
			hostcmd.RegistrationsResume,
		),
		"id": nest(hostcmd.ID,
			hostcmd.IDNew,
		),
		"cert": nest(hostcmd.Cert,
			hostcmd.CertCA,
			hostcmd.CertServer,
			hostcmd.CertClient,
		),
		"peers": nest(statuscmd.Peers,
			statuscmd.PeersPause,
			statuscmd.PeersResume,
		),
		"completion": completionCommand,
		"manpage":    manpageCommand,
		"version":    versionCommand,
	})
	root.SetHelpCommandGroupID(cli.RareSection)
}
