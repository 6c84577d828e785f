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
	section(root, "data", "Read and write:",
		valuecmd.Put(env),
		valuecmd.Get(env),
		valuecmd.Ls(env),
		valuecmd.Rm(env),
		valuecmd.Edit(env),
		valuecmd.Cp(env),
		valuecmd.Mv(env),
		valuecmd.Diff(env),
		valuecmd.Watch(env),
		deploycmd.Log(env),
		deploycmd.Undo(env),
		erasecmd.Erase(env),
		datacmd.Import(env, mirrorcmd.Push),
		datacmd.Export(env),
		nest(mirrorcmd.Mirror(env),
			mirrorcmd.Confirm(env),
			mirrorcmd.Reset(env),
		),
		mirrorcmd.Render(env),
		nest(rolloutcmd.Rollout(),
			rolloutcmd.Start(env),
			rolloutcmd.Status(env),
			rolloutcmd.Continue(env),
			rolloutcmd.Stop(env),
		),
	)
	section(root, "setup", "Set up and run:",
		hostcmd.Init(env),
		hostcmd.Join(env),
		hostcmd.Agent(env),
		nest(hostcmd.Config(),
			hostcmd.ConfigCheck(env),
			hostcmd.ConfigShow(env),
			hostcmd.ConfigClient(env),
			hostcmd.ConfigSchema(env),
			hostcmd.ConfigPrepare(env),
		),
		hostcmd.Playground(env),
		datacmd.Backup(env),
		nest(mirrorcmd.Services(env),
			servicescmd.Apply(env),
			servicescmd.Edit(env),
			servicescmd.Show(env),
			servicescmd.Enable(env),
			servicescmd.Disable(env),
			servicescmd.Convert(env),
			servicescmd.Follow(env),
			mirrorcmd.ServicesRemove(env),
		),
		aclCommand(env),
	)
	section(root, "look", "Monitor and troubleshoot:",
		statuscmd.Status(env),
		statuscmd.Hosts(env),
		statuscmd.Doctor(env),
	)
	section(root, cli.RareSection, "Less often:",
		deploycmd.Plan(env),
		deploycmd.Apply(env),
		deploycmd.Save(env),
		valuecmd.History(env),
		valuecmd.Restore(env),
		valuecmd.Batch(env),
		datacmd.Compact(env),
		datacmd.RestoreBackup(env),
		hostcmd.Reload(env),
		hostcmd.Token(env),
		hostcmd.Leave(env),
		nest(hostcmd.Registrations(),
			hostcmd.RegistrationsPause(env),
			hostcmd.RegistrationsResume(env),
		),
		nest(hostcmd.ID(env),
			hostcmd.IDNew(env),
		),
		nest(hostcmd.Cert(),
			hostcmd.CertCA(env),
			hostcmd.CertServer(env),
			hostcmd.CertClient(env),
		),
		nest(statuscmd.Peers(env),
			statuscmd.PeersPause(env),
			statuscmd.PeersResume(env),
		),
		completionCommand(env),
		manpageCommand(env),
		versionCommand(env),
	)
	root.SetHelpCommandGroupID(cli.RareSection)
}
