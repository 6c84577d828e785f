//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// All services that differ between two lists change in one trial:
//
//  1. The host takes their restart locks, see locks.go, and waits until they test no values, see rest.go. The memory records the trial.
//  2. The old services stop. Each destination gets a savepoint, and what must not outlive an old service is removed.
//  3. The new services start. Each tests its own settings and records a verdict, which prove.go reads. For retries, see retry.go.
//  4. One write of the memory makes them the services of this host. After a refusal, undo.go restores the savepoints instead.
//  5. The savepoints are removed, and the locks go back.
//
// The state is locked throughout. So a process that takes the lock and finds a trial knows that a crash has ended it, and takes it back.

// trial is a change of services that is under way.
type trial struct {
	Old    []Definition `json:"old,omitempty"` // that end, or change
	New    []Definition `json:"new,omitempty"`
	Frozen []Definition `json:"frozen,omitempty"` // those of Old that stay stopped if the trial is taken back
	Locks  []string     `json:"locks,omitempty"`  // the restart locks that it holds
	// Destinations have the savepoints, in the order in which they are made. The first of them are Released.
	Destinations []string `json:"destinations"`
	Released     []string `json:"released,omitempty"` // of earlier mirrors, whose marker or journal would halt a new one
	Decided      bool     `json:"decided,omitempty"`  // the new services stay, or the old files are back: only step 5 is left
}

// newTrial returns the trial that leads from the services of this host to others; nil if they are the same.
func (m *memory) newTrial(want []Definition) *trial {
	t := &trial{Old: without(m.Services, want), New: without(want, m.Services), Locks: locksBetween(m.Services, want)}
	if len(t.Old)+len(t.New) == 0 {
		return nil
	}
	for _, dir := range slices.Sorted(maps.Keys(m.Mirrored)) {
		if m.isInTheWay(dir, want, t.New) {
			t.Released = append(t.Released, dir)
		}
	}
	t.Destinations = slices.Clone(t.Released)
	for _, d := range slices.Concat(t.Old, t.New) {
		if !slices.Contains(t.Destinations, d.To) {
			t.Destinations = append(t.Destinations, d.To)
		}
	}
	return t
}

// isInTheWay reports whether what a mirror has left at its destination would halt one of the added services.
func (m *memory) isInTheWay(destination string, want, added []Definition) bool {
	earlier := Definition{Kind: unit.Mirror, From: m.Mirrored[destination], To: destination}
	root := rootOf(destination)
	if file := targetOf(earlier.From, destination); earlier.hasShared(file) {
		return earlier.Heir(want) == nil && (keeperOf(added, destination) != nil || keeperOf(added, file) != nil)
	}
	if earlier.Heir(want) != nil { // unless somebody has cleared the directory while it had no service
		return keeperOf(m.Services, destination) == nil && !mirror.HasMarker(root)
	}
	return slices.ContainsFunc(added, func(d Definition) bool {
		return d.To == destination || d.Kind == unit.Mirror && record.Covers(root, d.To)
	})
}

// rootOf returns the directory of a mirror, whose destination may be a single file.
func rootOf(destination string) string {
	if info, err := os.Lstat(destination); err == nil && !info.IsDir() {
		return filepath.Dir(destination)
	}
	return destination
}

// change makes these the services of this host, or leaves the host as it was. Accept runs when they work. It may still
// refuse them, or else adds to the memory what must change with them.
// It returns a *waitError if the host lacks a restart lock.
func (h *host) change(ctx context.Context, want []Definition, e excuse, accept func() error) error {
	restBy := time.Now()
	if !h.forced {
		restBy = restBy.Add(timeToRest(without(h.Services, want)))
	}
	for {
		err := h.changeOnce(ctx, want, e, accept, restBy)
		if !errors.Is(err, errNotAtRest) {
			return err
		}
	}
}

// changeOnce is one attempt of change. Until restBy, it stops no service that is testing values.
func (h *host) changeOnce(ctx context.Context, want []Definition, e excuse, accept func() error, restBy time.Time) error {
	h.Waits = nil
	t := h.newTrial(want)
	if t == nil {
		return accept()
	}
	h.Waits = takeLocks(ctx, h.env, t.Locks, lastWait(), func() error { return releaseLocks(ctx, h.env) })
	if h.Waits != nil {
		return h.Waits
	}
	if err := h.noteFrozen(ctx, t); err != nil {
		return err
	}
	atRest, err := h.awaitRest(ctx, t, restBy)
	if err != nil {
		return err
	}
	h.Trial = t
	if err := h.save(); err != nil {
		h.Trial = nil
		return err
	}
	excused := func(d *Definition) bool { return e.covers(ctx, h.env, t, d) }
	err = h.makeRoom(ctx, t, atRest, excused)
	if errors.Is(err, errNotAtRest) {
		return cmp.Or(h.endTrial(ctx), err)
	}
	if err == nil {
		err = h.startAndProve(ctx, t.New, want, excused)
	}
	if err == nil {
		err = accept()
	}
	if err != nil {
		if t.failedOnlyLockedCheck(err) {
			err = checkError{err}
		}
		notUndone := h.endTrial(ctx)
		return errors.Join(h.Setback.withLeftDirs(err), notUndone)
	}
	h.Services, t.Decided = want, true
	h.noteMirrored(t.Released)
	h.noteEnded(t.Old)
	if err := h.save(); err != nil {
		return err
	}
	for i := range t.Old {
		d := &t.Old[i]
		if keeperOf(want, d.To) == nil {
			d.EndClaim(h.env.Log.Warn, string(stateOf(d.To)))
		}
		if d.Heir(want) == nil && !t.changesPrefix(d.To) {
			h.env.Log.Note("%s no longer keeps %s; its files stay, except those with a TTL", d, d.To)
		}
	}
	_ = h.endTrial(ctx) // the services are in force; the next look repeats this, and reports its error
	return nil
}

// noteMirrored records the prefixes of the mirrors, and forgets destinations that were released.
func (m *memory) noteMirrored(released []string) {
	maps.DeleteFunc(m.Mirrored, func(dir, _ string) bool { return slices.Contains(released, dir) })
	for _, d := range m.Services {
		if d.Kind != unit.Mirror {
			continue
		}
		if m.Mirrored == nil {
			m.Mirrored = map[string]string{}
		}
		m.Mirrored[d.To] = d.From
	}
}

// makeRoom stops the old services and prepares for the new ones. An excused one runs its commands only when files change.
// It returns errNotAtRest, before any savepoint, if one of atRest has not stayed so.
func (h *host) makeRoom(ctx context.Context, t *trial, atRest []Definition, excused func(*Definition) bool) error {
	h.announceStops(ctx, t, t.Old)
	if err := removeUnits(ctx, t.Old); err != nil {
		return err
	}
	if slices.ContainsFunc(atRest, hasFilesOnTrial) {
		return errNotAtRest
	}
	for _, destination := range t.Destinations {
		load := t.hasNewCommand(destination) && !excused(keeperOf(t.New, destination))
		if err := stateOf(destination).Save(load); err != nil {
			return hidden("the state of a service cannot be saved", err)
		}
	}
	for i := range t.Old {
		if err := h.retire(ctx, &t.Old[i], t.Old[i].Heir(t.New)); err != nil {
			return hidden(fmt.Sprintf("the values with a TTL of %s cannot be removed", &t.Old[i]), err)
		}
	}
	for _, destination := range t.Released {
		if err := t.release(destination); err != nil {
			return hidden("the directory of an earlier mirror cannot be released", err)
		}
	}
	return nil
}

// release frees the directory of an earlier mirror. If one of another prefix follows, that removes the earlier files, except those that
// become the destinations of other services.
func (t *trial) release(destination string) error {
	state, followed := stateOf(destination), t.changesPrefix(destination)
	if followed {
		if err := state.Cede(destination, t.Destinations); err != nil {
			return err
		}
	}
	return state.Release(rootOf(destination), followed)
}

// announceTimeout is short, because an agent that hangs must not delay a rollback.
const announceTimeout = 5 * time.Second

// announceStops tells the agent which services the trial is about to stop, so that a wait for a value expects them back. Without any, it
// says that the trial has ended. It leaves out the destinations that an operator has frozen, for which a wait has to fail.
func (h *host) announceStops(ctx context.Context, t *trial, stopping []Definition) {
	list := &apiv1.TrialStops{}
	for _, d := range stopping {
		if keeperOf(t.Frozen, d.To) == nil {
			list.Services = append(list.Services, &apiv1.TrialStops_Service{Name: d.Name, Dirs: d.Reported()})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	// The agent may be down, or too old for this message. A wait may then fail, which is no reason to fail the trial.
	_, _ = ask(ctx, h.env, h.env.Agent.Mirrors.ReportMirror, &apiv1.ReportMirrorRequest{TrialStops: list})
}

// changesPrefix reports whether a destination passes from one mirror to another, and both only pull.
func (t *trial) changesPrefix(destination string) bool {
	return keeperOf(t.Old, destination).YieldsFilesTo(keeperOf(t.New, destination))
}

// hasNewCommand reports whether a destination gets a command that has not run for its files.
func (t *trial) hasNewCommand(destination string) bool {
	old, next := keeperOf(t.Old, destination), keeperOf(t.New, destination)
	if next == nil || next.AsMirror().Paused {
		return false
	}
	return old == nil || old.Heir(t.New) == nil || !old.hasCommandsOf(next)
}

// retire removes the files with a TTL that no service would remove at their expiry. Heir is the service that follows, or nil.
func (h *host) retire(ctx context.Context, d, heir *Definition) error {
	state := stateOf(d.To)
	switch {
	case d.Publishes(), heir != nil && d.Kind == unit.Render:
		return nil
	case heir != nil:
		takes := heir.Takes()
		return state.RemoveLeftovers(func(path string, expires bool) bool { return expires && (!takes(path) || heir.Publishes()) })
	case d.Kind == unit.Render:
		return h.retireTemplate(ctx, d)
	}
	if err := state.RemoveLeftovers(func(_ string, expires bool) bool { return expires }); err != nil {
		return err
	}
	return mirror.DropGenerations(string(state), d.root()) // they may hold deleted secrets
}

// root returns the directory of a mirror that has run, or its file if it shares that directory.
func (d *Definition) root() string {
	if file := targetOf(d.From, d.To); d.hasShared(file) {
		return file
	}
	return rootOf(d.To)
}

// endTrial finishes the trial, if there is one, and takes it back unless it is decided. It can be repeated after an error or a crash.
func (h *host) endTrial(ctx context.Context) error {
	t := h.Trial
	if t == nil {
		return nil
	}
	if !t.Decided {
		if err := h.undo(ctx, t); err != nil {
			return hidden("a change of services cannot be taken back yet", err)
		}
		t.Decided = true
		if err := writeState(memoryFile, h.memory); err != nil {
			return err
		}
	}
	for _, destination := range t.Destinations {
		if err := stateOf(destination).DropSavepoint(); err != nil {
			return hidden("a savepoint cannot be removed", err)
		}
	}
	passed := h.passLocks(ctx, t)
	started := h.makeUnits(ctx, true)
	h.announceStops(ctx, t, nil)
	if err := cmp.Or(ctx.Err(), passed); err != nil { // only the trial knows which of the disabled units are frozen
		return err
	}
	for _, d := range slices.Concat(t.Old, t.New) {
		if keeperOf(h.Services, d.To) != nil {
			continue
		}
		if err := unit.ReportEnd(ctx, h.env.Agent, d.Unit(), d.Reported()...); err != nil {
			return err
		}
	}
	if len(t.Locks) > 0 {
		_ = releaseLocks(ctx, h.env) // releaseUnused repeats it
	}
	h.Trial = nil
	return errors.Join(started, writeState(memoryFile, h.memory))
}
