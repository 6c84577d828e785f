//go:build linux && !client

package services

import (
	"context"
	"fmt"
	"slices"

	"syncagent/agent/systemd"
)

// An operator freezes a service by stopping or masking its unit, usually to fix a file by hand. A start would overwrite that fix. So a
// stopped unit starts only with a new definition, and a masked one never.

// isFrozen reports whether the operator wants the unit of a service in force to stay as it is. After an error nothing may start it.
func (h *host) isFrozen(ctx context.Context, d *Definition) (bool, error) {
	if h.Trial != nil && findBy(h.Trial.Frozen, d.equal) != nil {
		return true, nil
	}
	masked, err := systemd.IsMasked(ctx, d.Unit())
	if err != nil || masked || slices.Contains(h.Starting, d.Unit()) {
		return masked, err
	}
	return systemd.IsStopped(ctx, d.Unit())
}

// noteFrozen sets t.Frozen, before the trial stops anything.
func (h *host) noteFrozen(ctx context.Context, t *trial) error {
	for _, d := range t.Old {
		frozen, err := h.isFrozen(ctx, &d)
		if err != nil {
			return err
		}
		if frozen {
			t.Frozen = append(t.Frozen, d)
		}
	}
	return nil
}

// noteStarting records whether the follower owes a unit its start.
func (h *host) noteStarting(d *Definition, owed bool) error {
	h.Starting = slices.DeleteFunc(h.Starting, func(name string) bool { return name == d.Unit() })
	if owed {
		h.Starting = append(h.Starting, d.Unit())
	}
	return writeState(memoryFile, h.memory)
}

// withoutMasked leaves out the new definitions that a masked unit would have to run or to give way to, and says which. The services that
// they would replace stay.
func (h *host) withoutMasked(ctx context.Context, want []Definition) (rest []Definition, reasons []string, _ error) {
	added, ending := without(want, h.Services), without(h.Services, want)
	isFile := func(d *Definition) bool { return d.isFileHere(ctx, h.env) }
	var waiting []Definition
	var hold func(d Definition, mask string)
	hold = func(d Definition, mask string) {
		if findBy(waiting, d.equal) != nil {
			return
		}
		waiting = append(waiting, d)
		reasons = append(reasons, fmt.Sprintf("the new definition of %s waits, because %s is masked: run `systemctl unmask %[2]s` there", &d, mask))
		for _, old := range collisions(&d, ending, isFile) {
			for _, next := range collisions(&old, added, isFile) { // another one may want its name or its directory
				hold(next, mask)
			}
		}
	}
	for _, d := range added {
		for _, involved := range append(collisions(&d, ending, isFile), d) {
			masked, err := systemd.IsMasked(ctx, involved.Unit())
			if err != nil {
				return nil, nil, err
			}
			if masked {
				hold(d, involved.Unit())
			}
		}
	}
	staying := slices.DeleteFunc(ending, func(old Definition) bool { return len(collisions(&old, waiting, isFile)) == 0 })
	return slices.Concat(without(want, waiting), staying), reasons, nil
}

// collisions returns those of some services that cannot run beside d.
func collisions(d *Definition, among []Definition, isFile func(*Definition) bool) []Definition {
	return slices.DeleteFunc(slices.Clone(among), func(other Definition) bool { return !collide(d, &other, isFile) })
}
