//go:build linux && !client

package hostcmd

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/sys/pause"
)

const drainManual = "registrations.md#drain-a-host"

// Registrations returns the command `syncagent registrations`.
func Registrations(*cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "registrations",
		SuggestFor: []string{"drain", "register", "deregister"},
		Short:      "Pause or resume the values that this host keeps about itself",
		Example: `  # Drain this host for maintenance
  syncagent registrations pause
  syncagent registrations resume`,
		Annotations: cli.Manual(drainManual),
	}
}

// RegistrationsPause returns the command `syncagent registrations pause`.
func RegistrationsPause(env *cli.Env) *cobra.Command {
	var shutdown bool
	var wait writer.Options
	cmd := &cobra.Command{
		Use:         "pause [NAME...]",
		Short:       "Delete the values of registrations until they are resumed; default: all",
		Example:     `  syncagent registrations pause web`,
		Annotations: cli.Manual(drainManual),
		RunE: cli.Run(env, func(ctx context.Context, env *cli.Env, names []string) error {
			return runPause(ctx, env, &apiv1.PauseRequest{Names: names, Shutdown: shutdown}, wait)
		}),
	}
	cmd.Flags().BoolVar(&shutdown, "shutdown", false, "pause all that have a TTL, and only until the agent starts again")
	wait.AddWaitFlags(env, cmd)
	return cmd
}

func runPause(ctx context.Context, env *cli.Env, request *apiv1.PauseRequest, wait writer.Options) error {
	if request.GetShutdown() && len(request.GetNames()) > 0 {
		return cli.Usagef("--shutdown takes no NAME")
	}
	w, err := writer.New(ctx, env, wait)
	if err != nil {
		return err
	}
	w.Independent = true // a shutdown goes on after a failure, so the host has to leave every list that it can
	r, err := cli.Ask(ctx, env, env.Agent().Registrations.Pause, request)
	if err != nil {
		return err
	}
	env.Show(cli.MessageJSON(r), func() {
		for _, one := range named(r, request.GetNames()) {
			if one.GetPaused() {
				env.Note("paused %s: %s is deleted until `syncagent registrations resume`", one.GetName(), one.GetPath())
			}
		}
	})
	deleted := false
	for _, one := range named(r, request.GetNames()) {
		for path, version := range one.GetDeletes() {
			w.ExpectOwn(path, version)
			deleted = true
		}
	}
	if !deleted {
		return nil
	}
	return w.Await(ctx)
}

// RegistrationsResume returns the command `syncagent registrations resume`.
func RegistrationsResume(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "resume [NAME...]",
		Short:       "End the pause of registrations, and wait until their values are back; default: all",
		Example:     `  syncagent registrations resume web`,
		Annotations: cli.Manual(drainManual),
		RunE:        cli.Run(env, runResume),
	}
}

// A resumed heartbeat is probed at once, and returns when that passes.
const (
	resumeWait = 10 * time.Second // without --timeout
	resumePoll = 200 * time.Millisecond
)

func runResume(ctx context.Context, env *cli.Env, names []string) error {
	for end := time.Now().Add(cmp.Or(env.Timeout, resumeWait)); ; {
		r, err := cli.Ask(ctx, env, env.Agent().Registrations.Resume, &apiv1.ResumeRequest{Names: names})
		if err != nil {
			return err
		}
		resumed := named(r, names)
		absent := slices.IndexFunc(resumed, func(one *apiv1.Registration) bool { return !isSettled(one) })
		if absent < 0 {
			env.Show(cli.MessageJSON(r), func() {
				for _, one := range resumed {
					if one.GetOtherRole() {
						env.Note("%s is resumed, and this host does not have its role", one.GetName())
					} else {
						env.Note("%s is registered at %s", one.GetName(), one.GetPath())
					}
				}
			})
			return nil
		}
		if time.Now().After(end) {
			one := resumed[absent]
			return api.Errorf(api.CodeTimeout, "%s is resumed, but not registered yet: %s", one.GetName(), cmp.Or(one.GetError(), "no probe has passed")).
				WithHint("the host keeps trying; `syncagent status` shows the result")
		}
		if !pause.For(ctx, resumePoll) {
			return ctx.Err()
		}
	}
}

// isSettled reports whether a resumed registration is in the lists, or is not meant to be.
func isSettled(r *apiv1.Registration) bool {
	return r.GetError() == "" && (r.GetRegistered() || r.GetOtherRole())
}

// named returns the registrations with these names; all if there is no name.
func named(r *apiv1.RegistrationsResponse, names []string) []*apiv1.Registration {
	return slices.DeleteFunc(slices.Clone(r.GetRegistrations()), func(one *apiv1.Registration) bool {
		return len(names) > 0 && !slices.Contains(names, one.GetName())
	})
}
