package agent

import (
	"context"
	"slices"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// ReadWritePaths= of systemd is a bind mount that is made when the service starts. If a deployment replaces that directory, the mount
// stays with the old one, and the new one is read-only. Nothing inside the sandbox can change that; only a new start does.

// restartWhenUnbound returns an error when the agent should be started again for that reason, and nil when ctx ends.
func (r *running) restartWhenUnbound(ctx context.Context) error {
	worked := workingDirs{}
	for range pause.Beats(ctx, time.Second) {
		own := r.mirrors.Configured() // services have sandboxes of their own
		if dir := worked.unbound(own); dir != "" && !losesOnRestart(r.agent.alarms.List()) {
			return &api.Error{
				Code:    api.CodePrecondition,
				Message: dir + " was replaced, and the new directory is read-only for this process: the agent exits to be started again",
				Hint:    "to avoid this restart, name the parent directory in ReadWritePaths=",
			}
		}
	}
	return nil
}

// workingDirs are the directories whose mirrors have worked since the start.
type workingDirs map[string]bool

// unbound returns a directory that has worked and has lost its mount since. One that never worked would not after a restart either.
func (w workingDirs) unbound(mirrors []*apiv1.Mirror) string {
	for _, m := range mirrors {
		switch {
		case m.GetCause() == alarmcode.CauseUnbound && (w[m.GetDir()] || m.GetFiles() > 0): // it counts its files when a pass has ended
			return m.GetDir()
		case m.GetState() == string(mirror.StateOK):
			w[m.GetDir()] = true
		}
	}
	return ""
}

// losesOnRestart reports whether a restart would end something that is for the operator to end: a pause, or the alarm of an event.
func losesOnRestart(alarms []alarm.Alarm) bool {
	return slices.ContainsFunc(alarms, func(a alarm.Alarm) bool {
		return a.Code == alarmcode.Paused || alarmcode.Of(a.Code).Ends == alarmcode.AtRestart
	})
}
