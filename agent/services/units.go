//go:build linux && !client

package services

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/safepath"
)

// adoptUnits brings the memory in line with who owns each unit. The units of groups that it lacks are those of an earlier release, or of
// a memory that was lost. One that has lost its mark belongs to the operator.
func (m *memory) adoptUnits() error {
	present, err := unit.ReadAll()
	if err != nil {
		return err
	}
	for _, s := range present {
		switch known := find(m.Services, s.Unit()) != nil; {
		case known && !s.OfGroup:
			m.Services = slices.DeleteFunc(m.Services, func(d Definition) bool { return d.Unit() == s.Unit() })
		case !known && s.OfGroup:
			m.Services = append(m.Services, Definition{Service: s.Service, Entry: s.Settings.Entry})
		}
	}
	m.noteMirrored(nil)
	return nil
}

// makeUnits makes the units equal to the services of this host, which have had their trial. One that fails does not keep the others from
// starting. With startAll it also starts unchanged ones, in case a crash came between their settings and their start. It
// starts none that the operator has frozen.
func (h *host) makeUnits(ctx context.Context, startAll bool) (err error) {
	for i := range h.Services {
		err = errors.Join(err, h.makeUnit(ctx, &h.Services[i], startAll))
	}
	if startAll {
		reloadIfOutdated(ctx, h.Services)
	}
	return err
}

func (h *host) makeUnit(ctx context.Context, d *Definition, start bool) error {
	if !start && d.Has(d.settings()) {
		return nil
	}
	frozen, err := h.isFrozen(ctx, d)
	if err != nil {
		return err
	}
	if !frozen {
		return h.startUnit(ctx, d)
	}
	if err := h.writeSettings(ctx, d); err != nil {
		return err
	}
	if h.Trial == nil {
		return nil
	}
	if masked, err := systemd.IsMasked(ctx, d.Unit()); masked || err != nil {
		return err
	}
	_, err = systemd.Ctl(ctx, "--quiet", "--no-reload", "enable", d.Unit()) // the trial may have disabled it
	return errors.Join(err, h.noteStarting(d, false))
}

// startUnits starts services of a trial, up to the first that fails.
func (h *host) startUnits(ctx context.Context, all []Definition) error {
	for i := range all {
		if err := h.startUnit(ctx, &all[i]); err != nil {
			return culpritError{error: err, culprit: &all[i]}
		}
	}
	reloadIfOutdated(ctx, all)
	return nil
}

// reloadIfOutdated makes up for the reloads that enabling some units has skipped. Until then a newer systemd warns that every unit of the
// host has changed on disk. The services run in any case, so errors do not count.
func reloadIfOutdated(ctx context.Context, enabled []Definition) {
	if len(enabled) == 0 {
		return
	}
	outdated, _ := systemd.Ctl(ctx, "show", "--property=NeedDaemonReload", "--value", enabled[0].Unit())
	if strings.TrimSpace(outdated) == "yes" {
		_, _ = systemd.Ctl(ctx, "daemon-reload")
	}
}

// startUnit has a unit run with the settings of its definition.
func (h *host) startUnit(ctx context.Context, d *Definition) error {
	_ = h.noteStarting(d, true) // a full disk must not keep a service down; the next save reports it
	if err := h.writeSettings(ctx, d); err != nil {
		return err
	}
	_, err := systemd.Ctl(ctx, "--quiet", "--no-reload", "enable", "--now", d.Unit())
	owed := false
	if err != nil { // systemd itself restarts a unit that has failed
		stopped, unknown := systemd.IsStopped(ctx, d.Unit())
		owed = stopped || unknown != nil
	}
	_ = h.noteStarting(d, owed) // the next save repeats it
	if err != nil {
		return hidden(fmt.Sprintf("%s does not start: `journalctl -u %s` there says why", d, d.Unit()), err)
	}
	return nil
}

// writeSettings writes the file of a unit, if that differs. It stops the unit first: one that runs must have the settings of its file.
func (h *host) writeSettings(ctx context.Context, d *Definition) error {
	if d.Has(d.settings()) {
		return nil
	}
	if err := d.CheckReadsYAML(ctx); err != nil {
		return err
	}
	if len(safepath.Existing(d.File())) > 0 {
		if _, err := systemd.Ctl(ctx, "stop", d.Unit()); err != nil {
			return err
		}
		if err := d.takeOverState(ctx); err != nil {
			return hidden(fmt.Sprintf("the journal of %s cannot be taken over", d), err)
		}
	}
	if err := d.Write(d.settings()); err != nil {
		return err
	}
	h.env.Log.Note("%s has new settings", d.Unit())
	return nil
}

// takeOverState moves the state that an earlier release has kept under the name of a stopped service to its destination. It has to copy:
// systemd makes the follower's own directory a mount point.
func (d *Definition) takeOverState(ctx context.Context) error {
	from, to := d.DefaultState(), string(stateOf(d.To))
	if len(safepath.Existing(to)) > 0 || len(safepath.Existing(from)) == 0 {
		return nil
	}
	temp := to + ".new"
	if err := errors.Join(os.RemoveAll(temp), os.MkdirAll(filepath.Dir(to), 0o700)); err != nil {
		return err
	}
	for _, command := range [][]string{{"cp", "-a", from, temp}, {"sync", "-f", temp}} { // backups keep their owners and attributes
		if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", command[0], err, out)
		}
	}
	if err := os.Rename(temp, to); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(filepath.Dir(to)); err != nil {
		return err
	}
	return os.RemoveAll(from)
}

// removeUnits stops those of the services that exist, and removes their settings. Their files and journals stay.
func removeUnits(ctx context.Context, all []Definition) error {
	for i := range all {
		d := &all[i]
		if s, err := d.Read(); err != nil || !s.OfGroup {
			continue
		}
		if err := unit.Disable(ctx, d.Unit()); err != nil {
			return err
		}
		if err := d.RemoveSettings(); err != nil {
			return err
		}
	}
	return nil
}
