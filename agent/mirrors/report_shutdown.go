package mirrors

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"syncagent/agent/mirrors/internal/state"
)

// When a host reboots or its package is upgraded, systemd stops its services before its agent. A wait that asked in between would fail for
// a service that is about to return. So the last report of such a service has CauseHostStops. The agent cannot find that out
// itself: without root it reaches systemd only through D-Bus, which may have stopped already.

// shutdownWait limits the question to systemd, and then the time for the last report. The agent may hold the one before for state.ReportHeld.
const shutdownWait = 2 * state.ReportHeld

// isShuttingDown reports whether systemd runs this process, and is shutting the host down or restarting the agent.
func isShuttingDown(ctx context.Context) bool {
	if os.Getenv("INVOCATION_ID") == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWait)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // every state but "running" comes with an exit code
	if strings.TrimSpace(string(state)) == "stopping" {
		return true
	}
	jobs, _ := exec.CommandContext(ctx, "systemctl", "list-jobs", "--no-legend", "syncagent.service").Output() // after an error it knows none
	return slices.Contains(strings.Fields(string(jobs)), "restart")
}

// reportShutdown gives Report the time to say that the host stops, if it does. Ended is closed when Report has returned. A mirror that
// signs off is not expected back, and must get to say that instead.
func (one *Mirror) reportShutdown(ctx context.Context, ended <-chan struct{}) {
	if ctx.Err() == nil || endedOnPurpose(ctx) || one.signsOff || !isShuttingDown(ctx) {
		return
	}
	one.hostStops.Store(true)
	one.resting.end()
	select {
	case <-ended:
	case <-time.After(shutdownWait):
	}
}
