//go:build linux && !client

package services

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"syncagent/cmd/syncagent/internal/systemd"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/internal/atomicfile"
	"syncagent/sync/mirror"
)

// makeUnits makes these the only services of groups on this host. One that fails does not keep the others from starting.
func (h *host) makeUnits(ctx context.Context, all []Definition, startAll bool) error {
	present, err := unit.ReadAll()
	if err != nil {
		return err
	}
	for _, s := range present { // first: another service may take over the directory
		if d := find(all, s.Unit()); !s.OfGroup || d != nil && d.Service == s {
			continue
		}
		if err := s.Remove(ctx); err != nil {
			return err
		}
		h.env.Note("%s is removed; %s stays as it is", s.Unit(), s.To)
		if err := unit.ReportEnd(ctx, h.env, s.Unit(), s.Reported()...); err != nil {
			return err
		}
	}
	for i := range all {
		err = errors.Join(err, h.makeUnit(ctx, &all[i], startAll))
	}
	return err
}

func (h *host) makeUnit(ctx context.Context, d *Definition, start bool) error {
	old, err := os.ReadFile(d.File())
	changes := string(old) != d.text
	if !changes && !start {
		return nil
	}
	if changes && err == nil { // a unit that runs must always have the settings of its file
		if _, err := systemd.Ctl(ctx, "stop", d.Unit()); err != nil {
			return err
		}
	}
	if changes {
		if err := h.claimDir(d); err != nil {
			return err
		}
		if err := atomicfile.Write(d.File(), []byte(d.text), 0o600); err != nil { // a command may hold a secret
			return err
		}
		h.env.Note("%s starts with new settings", d.Unit())
	}
	if _, err := systemd.Ctl(ctx, "--quiet", "--no-reload", "enable", "--now", d.Unit()); err != nil {
		return &failure{fmt.Sprintf("%s does not start: `journalctl -u %s` there says why", d, d.Unit()), err.Error()}
	}
	return nil
}

// claimDir lets a mirror have a directory in which an earlier mirror of a group has kept another prefix. The marker of that one would halt
// it until somebody logs in. The marker of any other mirror stays.
func (h *host) claimDir(d *Definition) error {
	if d.Kind != unit.Mirror {
		return nil
	}
	if before, known := h.Mirrored[d.To]; known && before != d.From {
		dir := d.To
		if info, err := os.Lstat(dir); err == nil && !info.IsDir() { // a single file
			dir = filepath.Dir(dir)
		}
		if err := mirror.RemoveMarker(dir); err != nil {
			return err
		}
	}
	if h.Mirrored == nil {
		h.Mirrored = map[string]string{}
	}
	h.Mirrored[d.To] = d.From
	return nil
}
