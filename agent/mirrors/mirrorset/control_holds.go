package mirrorset

import (
	"context"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
)

// filesChangedBy returns how many files a confirmation of the holds would change. Those on trial have changed already.
func filesChangedBy(h state.Holds) (files int64) {
	for _, one := range h.Only(apiv1.MirrorHold_KIND_WAITING, apiv1.MirrorHold_KIND_REFUSED, apiv1.MirrorHold_KIND_STOPPED, apiv1.MirrorHold_KIND_EDITS) {
		files += one.GetCount()
	}
	return files
}

// grantedBy returns the holds that a request ends: by the command Confirm on this host, and by the markers for all hosts.
func grantedBy(h state.Holds, r *apiv1.ConfirmMirrorRequest) state.Holds {
	neverAsks := !r.GetAsk() && !r.GetYes()
	if !r.GetAllHosts() || (neverAsks && len(h) > 1) {
		h = h.Without(apiv1.MirrorHold_KIND_ON_TRIAL)
	}
	if r.GetAllHosts() {
		h = h.Without(apiv1.MirrorHold_KIND_LOCK)
	} else {
		h = slices.DeleteFunc(slices.Clone(h), (*apiv1.MirrorHold).GetOnlyLock)
	}
	alone := h.Only(apiv1.MirrorHold_KIND_EXPIRED, apiv1.MirrorHold_KIND_NO_ROOM)
	if len(alone) == 0 || r.GetAllHosts() {
		return h
	}
	return alone
}

// needYes reports whether an operator who means one of the holds would also force a change that may be bad.
func needYes(h state.Holds, allHosts bool) bool {
	suspect := h.Has(apiv1.MirrorHold_KIND_REFUSED, apiv1.MirrorHold_KIND_STOPPED, apiv1.MirrorHold_KIND_ON_TRIAL)
	endsOtherTrial := allHosts && h.Has(apiv1.MirrorHold_KIND_WAITING) // on the hosts that this one waits for
	return len(h.Without(apiv1.MirrorHold_KIND_LOCK)) > 1 && (suspect || endsOtherTrial)
}

// holdsOf asks a mirror what it holds back.
func holdsOf(ctx context.Context, one listed) (*apiv1.MirrorHolds, error) {
	result, err := one.Do(ctx, &apiv1.MirrorCommand{ListHolds: true})
	if err == nil && result.GetHolds() == nil {
		return nil, api.Errorf(api.CodePrecondition, "the service does not say what it holds back").WithHint("upgrade and restart it")
	}
	return result.GetHolds(), err
}
