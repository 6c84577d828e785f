//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/agent/services/unit"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// undo stops the services of a trial, brings back the files, and has the applications load them. All files are back before the first
// command runs, since an application may read those of several services.
func (h *host) undo(ctx context.Context, t *trial) error {
	all := slices.Concat(t.New, t.Old)
	h.announceStops(ctx, t, all)
	if err := removeUnits(ctx, all); err != nil {
		return err
	}
	var stale []string // destinations whose application may have loaded something else
	var states []mirror.StateDir
	records := map[string]mirror.SettingsTrial{} // by destination
	touched := false                             // the trial may have changed a file of some destination
	for _, destination := range slices.Backward(t.Destinations) {
		state := stateOf(destination)
		tried, err := state.Trial()
		if errors.Is(err, fs.ErrNotExist) { // the trial did not get that far
			continue
		}
		states = append(states, state)
		if err := h.keepEdits(keeperOf(t.Old, destination), keeperOf(t.New, destination)); err != nil {
			return err
		}
		if keeperOf(t.Old, destination).sharesRefusalsWith(keeperOf(t.New, destination)) {
			if err := state.KeepRefusals(); err != nil { // that must not keep the earlier service down
				h.env.Log.Warn("a value that the trial has refused may be loaded once more in %s: %v", destination, err)
			}
		}
		restored, failed := state.Restore()
		if failed != nil {
			return failed
		}
		for _, why := range restored.Left {
			h.env.Log.Warn("%v", why)
		}
		touched = touched || restored.Touched || restored.Changed
		records[destination] = tried
		if err != nil || needsReload(tried, restored) {
			stale = append(stale, destination)
		}
	}
	h.removeDirs(states)
	for _, destination := range slices.Backward(stale) {
		if err := h.reload(ctx, t, destination, records[destination], touched); err != nil {
			return err
		}
	}
	return nil
}

// removeDirs removes the directories that a trial has made, and notes those that stay. An error must not keep the earlier services down.
func (h *host) removeDirs(tried []mirror.StateDir) {
	stay, err := mirror.RemoveTrialDirs(tried)
	if err != nil {
		h.env.Log.Warn("directories that the trial has made may stay: %v", err)
	}
	if len(stay) > 0 {
		h.env.Log.Warn("%s", describeLeftDirs(stay))
	}
	h.Setback.Dirs = slices.Compact(slices.Sorted(slices.Values(append(stay, h.Setback.Dirs...))))
}

// withLeftDirs adds the directories that the trials of a file have left to its refusal. The file names them, so other hosts may see that.
func (s *setback) withLeftDirs(refusal error) error {
	left := safepath.Existing(slices.Clone(s.Dirs)...)
	if len(left) == 0 {
		return refusal
	}
	if f, ok := errors.AsType[*failure](refusal); ok {
		f.brief += "; " + describeLeftDirs(left)
		return refusal
	}
	return fmt.Errorf("%w; %s", refusal, describeLeftDirs(left))
}

func describeLeftDirs(dirs []string) string {
	return "new directories stay, as a container or another program may use them (if none does, remove them): " + strings.Join(dirs, ", ")
}

// keepEdits saves what somebody has edited during the trial, unless both services would overwrite that anyway. Either may be nil. An edit
// stays in place if the old service takes it for one of its own values.
func (h *host) keepEdits(old, refused *Definition) error {
	if !old.keepsEdits() && !refused.keepsEdits() {
		return nil
	}
	inPlace := old.keepsEdits() && (refused == nil || refused.From == old.From)
	aside, err := stateOf(cmp.Or(old, refused).To).KeepEdits(inPlace)
	for _, name := range aside {
		h.env.Log.Warn("a file was edited during the trial; the version that is not in place now is at %s", name)
	}
	return err
}

// sharesRefusalsWith reports whether a value that has failed with another service would give the same file with this one. Another mode
// or owner may be what has made it fail. Either may be nil.
func (d *Definition) sharesRefusalsWith(tried *Definition) bool {
	if d == nil || tried == nil || d.Heir([]Definition{*tried}) == nil || !d.testsValues() {
		return false
	}
	a, b := d.AsMirror(), tried.AsMirror()
	return a.FileMode == b.FileMode && a.Owner == b.Owner && a.Group == b.Group && a.Swap == b.Swap
}

// needsReload reports whether files have come back, or a command may have run during the trial.
func needsReload(tried mirror.SettingsTrial, restored mirror.Restored) bool {
	return restored.Changed || (commandsHadTheirTurn(tried) && (restored.Touched || tried.Load))
}

func commandsHadTheirTurn(tried mirror.SettingsTrial) bool {
	return tried.Verdict.Result != progress.ResultUnknown && tried.Verdict.Failure != progress.FailureCheck
}

// needsRepeat reports whether the commands of a refused service have to run for the restored files. Those of the old service cannot stand
// in for them, since they may serve another application. But a needless run restarts the same application twice, so there is none if
// they have never started, or have finished with the very files that are in place now. Touched says that the trial may have changed a
// file of any service. That counts because an application may read the files of several services.
func needsRepeat(tried mirror.SettingsTrial, started, touched bool) bool {
	if !started && !commandsHadTheirTurn(tried) { // the verdict counts too, because 0.9.0 records no starts
		return false
	}
	return touched || !tried.Final // before a final verdict, the stop of the service may have interrupted a command
}

// reload runs the commands of a destination for its restored files. Those of the refused service run at most once (see needsRepeat),
// since they may be what has failed. Those of the old one are repeated by its service until they succeed.
//
// An old service with a restart lock runs them itself, so that it keeps the lock until its probe has passed. A frozen one cannot.
//
// Under a lock, a command skips the check only if the trial has started one of this service, which may have taken the application down.
// Otherwise the application still runs, and the check may have failed because another member is down.
func (h *host) reload(ctx context.Context, t *trial, destination string, tried mirror.SettingsTrial, touched bool) error {
	old, refused := keeperOf(t.Old, destination), keeperOf(t.New, destination)
	started, err := stateOf(destination).HasLoaded()
	if err != nil {
		h.env.Log.Warn("it is not known whether the trial has started a command for %s: %v", destination, err)
	}
	repeat := err != nil || needsRepeat(tried, started, touched)
	isLocked := func(d *Definition) bool { return d != nil && d.Lock() != "" }
	needsCheck := !started && (isLocked(old) || isLocked(refused))
	if repeat && refused != nil && !needsCheck && (old == nil || !old.hasCommandsOf(refused)) && h.mayRun(ctx, t, refused) {
		if err := refused.runCommands(ctx); err != nil {
			h.env.Log.Warn("the command of the refused %s fails with the earlier files, too", refused)
		}
	}
	if old == nil {
		return ctx.Err()
	}
	runsHere := old.Lock() == "" || (started && findBy(t.Frozen, old.equal) != nil && h.mayRun(ctx, t, old))
	if !runsHere || old.AsMirror().Paused || old.runCommands(ctx) != nil {
		return cmp.Or(ctx.Err(), stateOf(old.To).Owe(started))
	}
	return ctx.Err()
}

// timeout returns the time that each command of the service may take.
func (d *Definition) timeout() time.Duration {
	return cmp.Or(time.Duration(d.AsMirror().Timeout), spec.DefaultTimeout)
}

// HasCommands reports whether the service may restart an application.
func (d *Definition) HasCommands() bool {
	m := d.AsMirror()
	return !m.Paused && (len(m.OnChange) > 0 || m.TriggersDir != "")
}

func (d *Definition) hasCommandsOf(other *Definition) bool {
	a, b := d.AsMirror(), other.AsMirror()
	return spec.ShellLine(a.OnChange) == spec.ShellLine(b.OnChange) && a.TriggersDir == b.TriggersDir
}

// runCommands runs on_change and the triggers once. They are told that all below their paths has changed.
func (d *Definition) runCommands(ctx context.Context) error {
	if !d.HasCommands() {
		return nil
	}
	o := trigger.Options{Prefix: d.From, Dir: rootOf(d.To)}
	changed := d.From
	if d.Kind == unit.Render {
		o.Prefix, o.Dir, changed = filepath.Dir(d.To), filepath.Dir(d.To), d.To
	}
	if dir := d.AsMirror().TriggersDir; dir != "" {
		o.Specs, _ = trigger.Load(dir) // the service reports the invalid ones
	}
	if command := spec.ShellLine(d.AsMirror().OnChange); command != "" {
		o.Specs = append(o.Specs, trigger.Spec{Name: "/on_change", Path: changed, Command: command, Timeout: d.timeout()})
	}
	variables := spec.Variables(d.Entry)
	if rootOf(d.To) != d.To { // also if dir names the file
		variables = append(variables, "FILE="+d.To)
	}
	for i := range o.Specs { // this process has the variables of the follower's mirror
		o.Specs[i].Env = slices.Concat(variables, o.Specs[i].Env)
	}
	runner := trigger.New(o)
	for _, s := range o.Specs {
		switch {
		case record.Covers(s.Path, changed):
			runner.Restore(s.Name, 0, []trigger.Change{{Path: changed}})
		case record.Covers(changed, s.Path):
			runner.Restore(s.Name, 0, []trigger.Change{{Path: s.Path}})
		}
	}
	return runner.RunPending(ctx, nil)
}
