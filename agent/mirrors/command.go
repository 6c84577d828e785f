package mirrors

import (
	"context"
	"errors"
	"fmt"
	"os"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/sync/mirror"
)

// do carries out a command. What a confirmation grants must match grantedBy in package mirrorset.
func (one *Mirror) do(ctx context.Context, c *apiv1.MirrorCommand) (r *apiv1.MirrorResult, err error) {
	r = &apiv1.MirrorResult{Id: c.GetId()}
	switch {
	case c.GetListHeld() && one.template == nil: // the file of a template is no path of the store
		r.Held = one.Held(mirror.HoldRemovals)
	case c.GetListHolds():
		r.Holds = one.holds()
	case c.GetCopies() != nil:
		r.Copies, err = one.copies(c.GetCopies())
	case c.GetConfirm() && one.template != nil && len(one.template.Kept()) > 0: // that backends are gone says nothing for a stopped change
		r.Released = int64(one.template.Release())
	case c.GetConfirm() && one.holdsOnlyModes():
		r.Changes = int64(one.Confirm(mirror.HoldTooOpen))
	case c.GetConfirm():
		r.Changes = int64(one.Confirm(mirror.HoldNoRoom))
		if r.GetChanges() > 0 { // that says nothing for a change which a check or another host has refused
			break
		}
		now := one.Snapshot()
		change := append(now.Waiting(), now.Refused()...)
		if one.template != nil && one.template.Accept() {
			r.Removals = 1
		} else {
			r.Removals = int64(one.Confirm(mirror.HoldRemovals))
		}
		// After the removals: a pass may begin at once, and beside a forced file the check would refuse them.
		if !c.GetSkipLock() || !one.waitsOnlyForLock() { // else its gate lets it through after the skip, to its check
			one.ConfirmChange(change)
		}
		r.Changes = int64(len(change) + one.Confirm(mirror.HoldEdits))
		if c.GetSkipLock() && one.lock != nil && (r.GetChanges()+r.GetRemovals() > 0 || !one.lockWait().IsZero()) {
			one.lock.Skip()
			one.SkipCheck()
			r.SkippedLock = true
		}
		if one.template != nil && len(change) == 0 { // values that have stayed too briefly for an alarm
			r.Released = int64(one.template.Release())
		}
	case c.GetStartAnew() != nil:
		r.StartAnew, err = one.startOver(ctx, c.GetStartAnew().GetDryRun())
	}
	return r, err
}

// startOver has a halted mirror start anew, and returns what that does; with dryRun it does nothing.
func (one *Mirror) startOver(ctx context.Context, dryRun bool) (*apiv1.ResetMirrorResponse, error) {
	status := one.Status()
	if status.State != mirror.StateHalted {
		return nil, &api.Error{Code: api.CodePrecondition, Message: fmt.Sprintf("mirror %s is not halted: its state is %s", one.title, status.State)}
	}
	steps, err := one.PreviewReset(ctx)
	if halt, ok := errors.AsType[*mirror.HaltError](err); ok {
		hint := "a reset cannot help with this; remove the cause first, or give the mirror another directory"
		if info, err := os.Stat(halt.Dir); err != nil || !info.IsDir() {
			hint = "put a directory there first: a reset does not replace what is in its way"
		}
		if halt.Behind != "" {
			hint = fmt.Sprintf("write `dir: %s` in the configuration, then run syncagent reload", halt.Behind)
		}
		return nil, &api.Error{Code: api.CodePrecondition, Message: err.Error(), Err: err, Hint: hint}
	}
	if err != nil {
		return nil, err
	}
	r := &apiv1.ResetMirrorResponse{Dir: status.Dir, Prefix: status.Prefix}
	for _, s := range steps {
		switch s.Verb {
		case mirror.Write, mirror.Replace:
			r.Writes++
		case mirror.Put:
			r.Puts++
		}
	}
	if !dryRun && !one.Reset() {
		return nil, &api.Error{Code: api.CodePrecondition, Message: "mirror " + one.title + " has continued by itself"}
	}
	return r, nil
}

func (one *Mirror) holds() *apiv1.MirrorHolds {
	now := one.Snapshot()
	files := func(paths []string) []string {
		if one.template != nil && len(paths) > 0 { // its file is no path of the store
			return []string{one.rendered.Destination}
		}
		return paths
	}
	onTrial := one.valuesOnTrial(now.OnTrial())
	var h state.Holds
	h.Add(apiv1.MirrorHold_KIND_REMOVALS, files(one.Held(mirror.HoldRemovals)))
	switch refused := now.Refused(); {
	case len(refused) > 0:
		h.Add(apiv1.MirrorHold_KIND_REFUSED, files(state.PlannedPaths(refused)))
	case len(onTrial) > 0:
		h.Add(apiv1.MirrorHold_KIND_ON_TRIAL, files(state.PlannedPaths(onTrial)))
	default:
		h.Add(kindOfWait(now.Stopped), files(state.PlannedPaths(now.Waiting())))
	}
	onlyLock, lockWait := one.waitsOnlyForLock(), !one.lockWait().IsZero()
	for _, waiting := range h.Only(apiv1.MirrorHold_KIND_WAITING) {
		waiting.OnlyLock = onlyLock
	}
	if onlyLock || lockWait {
		h = append(h, &apiv1.MirrorHold{Kind: apiv1.MirrorHold_KIND_LOCK})
	}
	h.Add(apiv1.MirrorHold_KIND_EDITS, files(one.Held(mirror.HoldEdits)))
	h.Add(apiv1.MirrorHold_KIND_NO_ROOM, one.Held(mirror.HoldNoRoom))
	if len(h) == 0 { // closing them may lock an application out, so it never goes with another confirmation
		h.Add(apiv1.MirrorHold_KIND_TOO_OPEN, one.Held(mirror.HoldTooOpen))
	}
	if one.template != nil {
		var expired []string
		for _, k := range one.template.Kept() {
			expired = append(expired, k.Path)
		}
		h.Add(apiv1.MirrorHold_KIND_EXPIRED, expired)
		if one.template.IsHeld() {
			h.Add(apiv1.MirrorHold_KIND_TEMPLATE, []string{one.rendered.Destination})
		}
	}
	return &apiv1.MirrorHolds{Holds: h, OnTrial: state.PlannedPaths(onTrial), Locked: one.ownLock != nil || lockWait}
}

func kindOfWait(stopped bool) apiv1.MirrorHold_Kind {
	if stopped {
		return apiv1.MirrorHold_KIND_STOPPED
	}
	return apiv1.MirrorHold_KIND_WAITING
}

// holdsOnlyModes reports whether a confirmation would close files that are wider than file_mode.
func (one *Mirror) holdsOnlyModes() bool {
	return state.Holds(one.holds().GetHolds()).Has(apiv1.MirrorHold_KIND_TOO_OPEN)
}

// valuesOnTrial is valuesOf for a change that may be in place already.
func (one *Mirror) valuesOnTrial(change []mirror.Planned) []mirror.Planned {
	if one.template == nil || len(change) == 0 {
		return change
	}
	good, _ := one.Text().LastGood() // without one, all its values are on trial
	return one.valuesSince(good)
}
