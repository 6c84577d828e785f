package mirrors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// Status implements fleet.Mirrors.
func (s *Set) Status() (list []*apiv1.Mirror, triggers []*apiv1.Trigger) {
	for _, m := range s.states() {
		if m.status.GetRestartLock() != "" {
			s.addLockNote(m.status)
		}
		list, triggers = append(list, m.status), append(triggers, m.triggers...)
	}
	return list, triggers
}

// Configured returns how many mirrors and templates the configuration has. They come first in Status.
func (s *Set) Configured() int { return len(s.current().list) }

// Report implements fleet.Mirrors.
func (s *Set) Report(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	if r.GetPrepare() != nil {
		return s.prepareService(ctx, r)
	}
	if list := r.GetHeldFiles(); list != nil {
		return &apiv1.ReportMirrorResponse{}, s.services.takeHeld(list)
	}
	if list := r.GetTrialStops(); list != nil {
		s.services.takeTrialStops(list)
		return &apiv1.ReportMirrorResponse{}, nil
	}
	return s.services.report(ctx, r)
}

// Confirm implements fleet.Mirrors.
func (s *Set) Confirm(ctx context.Context, request *apiv1.ConfirmMirrorRequest, mayWrite func(path string) bool) (*apiv1.ConfirmMirrorResponse, error) {
	title := request.GetName()
	one, err := s.toConfirm(ctx, request)
	if err != nil {
		return nil, err
	}
	o := one.outline()
	if o.isGone() {
		if request.GetAllHosts() {
			return nil, notForAll(title, "does not run")
		}
		s.services.confirmEnd(o.dir)
		return &apiv1.ConfirmMirrorResponse{}, nil
	}
	now, err := holdsOf(ctx, one)
	if err != nil {
		return nil, err
	}
	granted := holds(now.GetHolds()).grantedBy(request)
	removesText := o.isTemplate() && granted.has(apiv1.MirrorHold_KIND_REMOVALS)
	if what := granted.local(removesText); what != "" && request.GetAllHosts() {
		return nil, notForAll(title, what)
	}
	needsYes := removesText || granted.needYes(request.GetAllHosts())
	r := &apiv1.ConfirmMirrorResponse{Holds: granted, NeedsYes: request.GetAsk() && !request.GetYes() && needsYes}
	if r.GetNeedsYes() {
		return r, nil
	}
	if removesText && !request.GetYes() { // the caller cannot ask its user
		return nil, api.Errorf(api.CodePrecondition, "a confirmation would remove the whole file of the template %s", title).
			WithHint("syncagent mirror confirm asks about that; in the API, set yes")
	}
	var due dueDeletes
	if mayWrite != nil { // first, so that nothing is removed if it is denied
		list, err := one.do(ctx, &apiv1.MirrorCommand{ListHeld: true})
		if err != nil {
			return nil, err
		}
		state := one.stateWithChanges()
		change := plannedPaths(slices.Concat(state.waiting, state.refused))
		if granted.has(apiv1.MirrorHold_KIND_ON_TRIAL, apiv1.MirrorHold_KIND_REFUSED) { // a refused change may be on trial again
			change = append(change, now.GetOnTrial()...)
		}
		due, err = findDueDeletes(s.o.Store.Store, o.mode, list.GetHeld())
		if err != nil {
			return nil, err
		}
		marked, err := findMarkers(s.o.Store, list.GetHeld(), change)
		if err != nil {
			return nil, err
		}
		if what := marked.omits(granted, list.GetHeld(), change, due); what != "" {
			return nil, notForAll(title, what)
		}
		paths := slices.Concat(list.GetHeld(), change)
		if i := slices.IndexFunc(paths, func(p string) bool { return !mayWrite(p) }); i >= 0 {
			return nil, fmt.Errorf("write %s: %w", paths[i], crdtstore.ErrDenied)
		}
		if err := s.checkOtherParts(ctx, title, state.sources(), granted, marked); err != nil {
			return nil, err
		}
		if err := marked.write(ctx, s.o.Store); err != nil {
			return nil, err
		}
		r.AllHosts = int64(len(marked))
		if len(marked) > 0 { // the mirror may act on the markers before it gets the command, which then finds less to count
			r.Removals, r.Changes = int64(len(list.GetHeld())), granted.changes()
		}
	}
	done, err := one.do(ctx, &apiv1.MirrorCommand{Confirm: true, SkipLock: now.GetLocked() && !request.GetAllHosts()})
	r.SkippedLock, r.KeepsLock = done.GetSkippedLock(), now.GetLocked() && request.GetAllHosts()
	r.Removals = max(r.GetRemovals(), done.GetRemovals())
	r.Changes = max(r.GetChanges(), done.GetChanges())
	r.Released = done.GetReleased()
	if err == nil && r.GetRemovals()+r.GetChanges()+r.GetReleased()+r.GetAllHosts() == 0 && !r.GetSkippedLock() {
		nothing := &api.Error{Code: api.CodePrecondition, Message: "mirror " + title + " holds no removals, and no change waits there"}
		if len(now.GetOnTrial()) > 0 && !request.GetAllHosts() {
			nothing.Hint = "a change is on trial there: wait for its verdict, or force it on every host with --all-hosts"
		}
		if holds(now.GetHolds()).has(apiv1.MirrorHold_KIND_LOCK) {
			nothing.Hint = "its command waits for a restart lock, which --all-hosts never skips: to skip it on this host, leave that flag out"
		}
		err = nothing
	}
	if err == nil {
		var deleted int64
		deleted, err = due.confirm(ctx, s.o.Store.Store)
		r.AllHosts += deleted
		s.o.Log.Info("somebody confirmed what a mirror held back", "mirror", title, "caller", access.CallerOf(ctx).Name, "removals", r.GetRemovals(),
			"changes", r.GetChanges(), "released", r.GetReleased(), "for_all", r.GetAllHosts(), "skipped_lock", r.GetSkippedLock())
	}
	return r, err
}

// toConfirm returns the mirror that a request means.
func (s *Set) toConfirm(ctx context.Context, request *apiv1.ConfirmMirrorRequest) (listed, error) {
	all, err := s.namesakes(request.GetName(), true)
	if err != nil {
		return nil, err
	}
	return choose(request.GetName(), all, func(one listed) (bool, error) {
		if o := one.outline(); o.isGone() {
			return true, nil
		}
		now, err := holdsOf(ctx, one)
		return len(holds(now.GetHolds()).grantedBy(request)) > 0, err
	})
}

// Reset implements fleet.Mirrors.
func (s *Set) Reset(ctx context.Context, title string, dryRun bool) (*apiv1.ResetMirrorResponse, error) {
	all, err := s.namesakes(title, false)
	if err != nil {
		return nil, err
	}
	one, err := choose(title, all, func(one listed) (bool, error) {
		now := one.state()
		return now.word() == mirror.StateHalted, nil
	})
	if err != nil {
		return nil, err
	}
	result, err := one.do(ctx, &apiv1.MirrorCommand{StartAnew: &apiv1.ResetMirrorRequest{DryRun: dryRun}})
	return result.GetStartAnew(), err
}

func mirrorStatus(title, mode string, s mirror.Status) *apiv1.Mirror {
	return &apiv1.Mirror{
		Name: title, Prefix: s.Prefix, Dir: s.Dir, Mode: mode, State: string(s.State),
		Files: int64(s.Files), Pending: int64(s.Pending), LastError: s.LastError, LastOutput: s.LastOutput, Replaced: s.Replaced,
		Notes: s.Notes, Waits: s.Waits.String(), Unchecked: s.Unchecked, Cause: s.Cause, Rollouts: takesRollouts(mode),
		Reason: reasons.Message(s.Reason), WaitReason: reasons.Message(s.Waits), Probing: s.Probing,
	}
}

// triggerStatus returns the status of all triggers of a runner, which may be nil.
func triggerStatus(r *trigger.Runner) (all []*apiv1.Trigger) {
	if r == nil {
		return nil
	}
	for _, t := range r.Status() {
		out := &apiv1.Trigger{
			Path: t.Path, Command: t.Command, Runs: int64(t.Runs), Pending: t.Pending, LastOutput: string(bytes.ToValidUTF8(t.LastOutput, []byte("?"))),
			SplayMs: t.Splay.Milliseconds(),
		}
		if t.Runs > 0 {
			exit := int32(t.LastExit)
			out.LastExit = &exit
		}
		if t.LastExit < 0 { // the command did not start, or was killed, and could not say so itself
			out.LastOutput = strings.TrimSpace(strings.TrimSpace(out.LastOutput) + "\n" + t.LastError)
		}
		all = append(all, out)
	}
	return all
}

// do carries out a command. What a confirmation grants must match holds.grantedBy.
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
