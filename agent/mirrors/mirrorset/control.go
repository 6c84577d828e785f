package mirrorset

import (
	"context"
	"fmt"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/sync/mirror"
)

// Status implements fleet.Mirrors.
func (s *Set) Status() (list []*apiv1.Mirror, triggers []*apiv1.Trigger) {
	for _, m := range s.states() {
		if m.Status.GetRestartLock() != "" {
			s.addLockNote(m.Status)
		}
		list, triggers = append(list, m.Status), append(triggers, m.Triggers...)
	}
	return list, triggers
}

// Configured returns the status of the mirrors and templates of the configuration.
func (s *Set) Configured() (list []*apiv1.Mirror) {
	for _, one := range s.current().listed() {
		list = append(list, one.State().Status)
	}
	return list
}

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
	o := one.Outline()
	if o.IsGone() {
		if request.GetAllHosts() {
			return nil, notForAll(title, "does not run")
		}
		s.services.confirmEnd(o.Dir)
		return &apiv1.ConfirmMirrorResponse{}, nil
	}
	now, err := holdsOf(ctx, one)
	if err != nil {
		return nil, err
	}
	granted := grantedBy(now.GetHolds(), request)
	removesText := o.IsTemplate() && granted.Has(apiv1.MirrorHold_KIND_REMOVALS)
	if what := localHold(granted, removesText); what != "" && request.GetAllHosts() {
		return nil, notForAll(title, what)
	}
	needsYes := removesText || needYes(granted, request.GetAllHosts())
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
		list, err := one.Do(ctx, &apiv1.MirrorCommand{ListHeld: true})
		if err != nil {
			return nil, err
		}
		full := one.FullState()
		change := state.PlannedPaths(slices.Concat(full.Waiting, full.Refused))
		if granted.Has(apiv1.MirrorHold_KIND_ON_TRIAL, apiv1.MirrorHold_KIND_REFUSED) { // a refused change may be on trial again
			change = append(change, now.GetOnTrial()...)
		}
		due, err = findDueDeletes(s.o.Store.Store, o.Mode, list.GetHeld())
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
		if err := s.checkOtherParts(ctx, title, sourcesOf(&full.Mirror), granted, marked); err != nil {
			return nil, err
		}
		if err := marked.write(ctx, s.o.Store); err != nil {
			return nil, err
		}
		r.AllHosts = int64(len(marked))
		if len(marked) > 0 { // the mirror may act on the markers before it gets the command, which then finds less to count
			r.Removals, r.Changes = int64(len(list.GetHeld())), filesChangedBy(granted)
		}
	}
	done, err := one.Do(ctx, &apiv1.MirrorCommand{Confirm: true, SkipLock: now.GetLocked() && !request.GetAllHosts()})
	r.SkippedLock, r.KeepsLock = done.GetSkippedLock(), now.GetLocked() && request.GetAllHosts()
	r.Removals = max(r.GetRemovals(), done.GetRemovals())
	r.Changes = max(r.GetChanges(), done.GetChanges())
	r.Released = done.GetReleased()
	if err == nil && r.GetRemovals()+r.GetChanges()+r.GetReleased()+r.GetAllHosts() == 0 && !r.GetSkippedLock() {
		nothing := &api.Error{Code: api.CodePrecondition, Message: "mirror " + title + " holds no removals, and no change waits there"}
		if len(now.GetOnTrial()) > 0 && !request.GetAllHosts() {
			nothing.Hint = "a change is on trial there: wait for its verdict, or force it on every host with --all-hosts"
		}
		if state.Holds(now.GetHolds()).Has(apiv1.MirrorHold_KIND_LOCK) {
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
		if o := one.Outline(); o.IsGone() {
			return true, nil
		}
		now, err := holdsOf(ctx, one)
		return len(grantedBy(now.GetHolds(), request)) > 0, err
	})
}

// Reset implements fleet.Mirrors.
func (s *Set) Reset(ctx context.Context, title string, dryRun bool) (*apiv1.ResetMirrorResponse, error) {
	all, err := s.namesakes(title, false)
	if err != nil {
		return nil, err
	}
	one, err := choose(title, all, func(one listed) (bool, error) {
		now := one.State()
		return now.Word() == mirror.StateHalted, nil
	})
	if err != nil {
		return nil, err
	}
	result, err := one.Do(ctx, &apiv1.MirrorCommand{StartAnew: &apiv1.ResetMirrorRequest{DryRun: dryRun}})
	return result.GetStartAnew(), err
}
