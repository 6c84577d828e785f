//go:build linux && !client

package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"syncagent/cmd/syncagent/internal/memory"
	"syncagent/internal/sys/children"
	"syncagent/internal/sys/logpipe"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/printable"
)

// BecomeDaemon prepares a command that runs until it is stopped. Call it before making a logger or reading a file. Afterwards the reader
// of standard error can neither end the process nor block it, timers wake it less often, unused memory returns to the host,
// and process 1 reaps orphans until ctx ends.
func (env *Env) BecomeDaemon(ctx context.Context) { env.becomeDaemon(ctx, memory.Tidy) }

func (env *Env) becomeDaemon(ctx context.Context, tidy func(context.Context)) {
	go children.ReapOrphans(ctx)
	if _, isFile := env.RawStderr.(*os.File); !isFile {
		return
	}
	if env.Server.Address != "" { // the services of one host keep the same beats, so that their signs of life wake its agent only once
		pause.ShiftBeats()
	}
	children.WidenTimerSlack()
	memory.Resume()
	go tidy(ctx)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // not signal.Ignore, which commands would inherit
	log := logpipe.New(env.RawStderr)
	env.RawStderr, env.Stderr = log, printable.Writer{To: log}
}

// BecomeService is BecomeDaemon for a process that runs beside the agent. A host may have a hundred, so each uses few cores,
// and collects no garbage while it is idle.
func (env *Env) BecomeService(ctx context.Context) {
	if _, isFile := env.RawStderr.(*os.File); isFile { // else it shares the process of a test
		memory.FewCores()
	}
	env.becomeDaemon(ctx, memory.TidyService)
}
