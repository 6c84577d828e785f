//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/internal/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

const (
	statusPoll = 100 * time.Millisecond
	maxStart   = 10 * time.Minute // until the changed services must have their files
)

// grace is how long a service may fail after its start: its check may need the files of another one. Tests change it.
var grace = 10 * time.Second

// failure says why a service does not work. Other hosts may see brief. Detail may name paths and repeat output.
type failure struct{ brief, detail string }

func (f *failure) Error() string { return strings.TrimSpace(f.brief + "\n" + f.detail) }

// prove returns an error unless the services work that differ from those before.
func prove(ctx context.Context, env *cli.Env, before, all []Definition) error {
	changed := slices.DeleteFunc(slices.Clone(all), func(d Definition) bool {
		old := find(before, d.Unit())
		return old != nil && old.text == d.text
	})
	if len(changed) == 0 {
		return nil
	}
	starting, cancel := context.WithTimeout(ctx, maxStart)
	defer cancel()
	status, err := await(starting, env, func(s *apiv1.StatusResponse) (*failure, bool) { return notReady(s, changed) })
	if err != nil {
		return err
	}
	for i := range changed {
		d := &changed[i]
		if err := d.tryCommands(ctx, find(before, d.Unit()), reportOf(status, &d.Service)); err != nil {
			return err
		}
	}
	return nil
}

// await returns the first status of the agent with which look finds nothing missing. It gives up when ctx ends, or when look has
// said for all of grace that something is broken.
func await(ctx context.Context, env *cli.Env, look func(*apiv1.StatusResponse) (missing *failure, broken bool)) (*apiv1.StatusResponse, error) {
	missing := &failure{brief: "the agent does not answer"}
	var brokenSince time.Time
	for {
		status, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
		broken := false
		if err == nil {
			missing, broken = look(status)
		} else if ctx.Err() == nil {
			missing = &failure{"the agent does not answer", api.ErrorOf(err).Message}
		}
		switch {
		case missing == nil:
			return status, nil
		case !broken:
			brokenSince = time.Time{}
		case brokenSince.IsZero():
			brokenSince = time.Now()
		case time.Since(brokenSince) >= grace:
			return nil, missing
		}
		if !pause.For(ctx, statusPoll) {
			return nil, missing
		}
	}
}

// notReady returns what the services still lack. A broken one comes before one that is on its way.
func notReady(status *apiv1.StatusResponse, all []Definition) (missing *failure, broken bool) {
	for i := range all {
		f, broken := all[i].notReady(status)
		if broken {
			return f, true
		}
		missing = cmp.Or(missing, f)
	}
	return missing, false
}

// notReady returns nil if the service has its files, and its commands have run. Changes of values that wait in waves do not count.
func (d *Definition) notReady(status *apiv1.StatusResponse) (missing *failure, broken bool) {
	m := reportOf(status, &d.Service)
	if m == nil {
		return &failure{brief: fmt.Sprintf("%s does not run: `journalctl -u %s` there says why", d, d.Unit())}, true
	}
	prefix, _ := d.place(m)
	triggers := slices.DeleteFunc(slices.Clone(status.GetTriggers()), func(t *apiv1.Trigger) bool { return t.GetPath() != prefix })
	mirrors.CompleteStatus(m, triggers)
	state, waits := mirror.State(m.GetState()), m.GetWaits() != ""
	switch {
	case state == mirror.StateOK, m.GetFiles() > 0 && (state == mirror.StateHeld || state == mirror.StateSyncing && waits):
	case state == mirror.StateStarting, state == mirror.StateSyncing:
		return &failure{brief: fmt.Sprintf("%s does not have its files yet", d)}, false
	default:
		return &failure{fmt.Sprintf("%s is %s", d, state), m.GetLastError() + "\n" + m.GetLastOutput()}, true
	}
	switch verdict := m.GetVerdict(); verdict.GetResult() {
	case apiv1.Verdict_RESULT_PASSED:
		return nil, false
	case apiv1.Verdict_RESULT_REFUSED, apiv1.Verdict_RESULT_UNJUDGED:
		missing = &failure{brief: fmt.Sprintf("%s: its command fails: %s", d, verdict.GetWhy())}
		for _, t := range triggers {
			if t.GetLastExit() != 0 {
				missing.detail = t.GetLastOutput()
			}
		}
		return missing, true
	default:
		return &failure{brief: fmt.Sprintf("%s: its command has not finished", d)}, false
	}
}

// reportOf returns what a service that runs has told the agent; nil if there is none.
func reportOf(status *apiv1.StatusResponse, s *unit.Service) *apiv1.Mirror {
	for _, dir := range s.Reported() {
		for _, m := range status.GetMirrors() {
			itsOwn := s.Kind == unit.Render || m.GetPrefix() == s.From || m.GetPrefix() == filepath.Dir(s.From)
			if m.GetDir() == dir && itsOwn && m.GetState() != "gone" {
				return m
			}
		}
	}
	return nil
}

// place returns the prefix and the directory that the commands of the service get.
func (d *Definition) place(m *apiv1.Mirror) (prefix, dir string) {
	if d.Kind == unit.Render {
		return filepath.Dir(m.GetDir()), filepath.Dir(m.GetDir())
	}
	return m.GetPrefix(), m.GetDir()
}

// tryCommands runs the commands of a changed definition on the present files. A service runs them only when its files change, so a broken
// one would otherwise reach all hosts unnoticed. Old is nil for a new service, which has run on_change for its first files.
func (d *Definition) tryCommands(ctx context.Context, old *Definition, m *apiv1.Mirror) error {
	if m.GetFiles() == 0 { // they may need files
		return nil
	}
	prefix, dir := d.place(m)
	run := func(name string) error {
		if d.flags[name] == "" {
			return nil
		}
		c := trigger.Command{
			Args:    []string{"/bin/sh", "-c", d.flags[name]},
			Env:     []string{"SYNCAGENT_PREFIX=" + prefix, "SYNCAGENT_DIR=" + dir, "SYNCAGENT_STAGED=" + dir, "SYNCAGENT_CHANGED=0"},
			Timeout: cmp.Or(time.Duration(d.timeout), trigger.DefaultTimeout),
		}
		if r := c.Run(ctx, nil); r.Err != nil {
			return &failure{fmt.Sprintf("%s: its %s fails: %v", d, name, r.Err), string(r.Output)}
		}
		return nil
	}
	if err := run("check"); err != nil {
		return err
	}
	if old != nil && old.flags["on-change"] != d.flags["on-change"] {
		if err := run("on-change"); err != nil {
			return err
		}
	}
	for end := time.Now().Add(grace); ; { // a program that was restarted takes a moment
		err := run("probe")
		if err == nil || time.Now().After(end) || !pause.For(ctx, time.Second) {
			return err
		}
	}
}
