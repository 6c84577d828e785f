package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/sys/pause"
)

// A bystander is a host on which the steps have not shown that the change works. It was off, paused or failing, may not read the whole
// prefix, or has a mirror that takes no steps. It gets the last write of the rollout as an ordinary change, and this file waits for that.

// longestWait is how long an agent waits in one call at most.
const longestWait = 10 * time.Minute

// ErrUnconfirmed is returned when the values are stored, but a host outside the steps has refused them, or may not have them.
var ErrUnconfirmed = errors.New("the change is stored, but not confirmed by all hosts outside the steps")

// RefusedError is ErrUnconfirmed for a change that a host has refused.
type RefusedError struct {
	error
	Write string // the version of the last write
}

func (e RefusedError) Unwrap() error { return e.error }

// Without returns the hosts that were off at the end of the rollout, whose mirror was paused or stopped, or that may have got a later
// write in its place, with the reason.
func (d *Steps) Without() []string { return d.without }

// awaitBystanders waits until the bystanders that answer have loaded the last write, for as long as a step may take.
func (d *Steps) awaitBystanders(ctx context.Context, s *Status) error {
	all, err := d.askUses(ctx, s)
	if err != nil {
		return fmt.Errorf("%w: they could not be asked: %w", ErrUnconfirmed, err)
	}
	var awaited, names []string
	for id, u := range bystanders(s, d.asked, all) {
		named := fmt.Sprintf("%s (%s)", u.name, u.why)
		if u.said {
			awaited, names = append(awaited, id), append(names, named)
		} else {
			d.without = append(d.without, named)
		}
	}
	defer func() { slices.Sort(d.without) }()
	if len(awaited) == 0 {
		return nil
	}
	slices.Sort(names)
	d.Say("the change is stored; waiting for %s", strings.Join(names, ", "))
	for end := time.Now().Add(s.Timeout); ; {
		r, err := d.waitFor(ctx, s, awaited, time.Until(end))
		if err != nil {
			r = outcome{lacking: []string{"they could not be asked: " + err.Error()}, mayChange: mayBeStarting(err)}
		}
		if len(r.lacking) == 0 {
			d.without = append(d.without, r.unseen...)
			return nil
		}
		if !r.mayChange || time.Until(end) <= askEvery || !pause.For(ctx, askEvery/4) {
			err := fmt.Errorf("%w: %s", ErrUnconfirmed, strings.Join(r.lacking, "; "))
			if r.refused {
				return RefusedError{err, s.ended}
			}
			return err
		}
	}
}

// outcome names the hosts that have not loaded the last write, with the reason.
type outcome struct {
	unseen    []string // waiting cannot show it: their mirror is paused or stopped, or they have a later write
	lacking   []string // all others
	mayChange bool     // one of lacking has not failed, so waiting longer may help
	refused   bool     // one of them has failed
}

// waitFor waits for some hosts to load the last write.
func (d *Steps) waitFor(ctx context.Context, s *Status, ids []string, timeout time.Duration) (out outcome, err error) {
	timeout = min(timeout, longestWait)
	ctx, cancel := context.WithTimeout(ctx, timeout+hostsWait)
	defer cancel()
	r, err := d.Client.KV.Wait(ctx, connect.NewRequest(&apiv1.WaitRequest{
		Paths: s.paths(), Version: s.ended, Hosts: ids, Stage: apiv1.Stage_STAGE_TRIGGERED, Timeout: durationpb.New(timeout),
	}))
	if err != nil {
		return out, client.ErrorOf(err)
	}
	for _, h := range r.Msg.GetHosts() {
		stored := h.GetStage() >= apiv1.Stage_STAGE_STORED
		done := slices.Contains(r.Msg.GetStored(), h.GetName()) || (stored && h.GetUnmirrored() && h.GetError() == "")
		isOvertaken := h.GetVersion() > s.ended && !strings.HasPrefix(h.GetVersion(), s.ended) // a later version satisfies a wait
		switch {
		case !slices.Contains(ids, h.GetPeerId()):
		case done && isOvertaken && !h.GetUnmirrored():
			out.unseen = append(out.unseen, h.GetName()+" (a later write has replaced the change or a part of it)")
		case done:
		case reasons.Of(h.GetReason()).SwitchedOff():
			out.unseen = append(out.unseen, fmt.Sprintf("%s (%s)", h.GetName(), h.GetError()))
		default:
			out.lacking = append(out.lacking, h.GetName()+": "+cmp.Or(h.GetError(), h.GetWaiting(), "it is not done"))
			out.mayChange = out.mayChange || !stored || h.GetError() == ""
			out.refused = out.refused || (stored && h.GetError() != "")
		}
	}
	return out, nil
}

// mayBeStarting reports whether an error says that the agent of the driver is away, as during its restart.
func mayBeStarting(err error) bool {
	return errors.Is(err, client.ErrUnreachable) || api.CodeOf(err) == api.CodeTimeout || api.CodeOf(err) == api.CodeStopping
}

// bystanders returns those among all users, each with the reason in why. Hosts is the last answer before the last write.
func bystanders(s *Status, hosts []Host, all users) users {
	readsAll := map[string]bool{}
	for _, h := range hosts {
		u := cmp.Or(all[h.ID], &user{name: h.Name})
		u.why = cmp.Or(u.why, h.Why)
		if !h.Done && slices.Contains(s.Hosts, h.ID) {
			u.why = cmp.Or(u.why, "it is not done with the change")
		}
		all[h.ID], readsAll[h.ID] = u, true
	}
	for id, u := range all {
		u.why = u.whyUnseen(slices.Contains(s.Hosts, id), readsAll[id])
	}
	maps.DeleteFunc(all, func(_ string, u *user) bool { return u.why == "" })
	return all
}

// whyUnseen says why the steps have not shown that the change works on a host; empty: they have, or it has no use for the change.
func (u *user) whyUnseen(reached, readsAll bool) string {
	switch {
	case u.why != "" || len(u.uses) == 0:
		return u.why
	case slices.ContainsFunc(u.uses, func(one use) bool { return !one.stepped }):
		return "a mirror in mode both takes no steps"
	case !readsAll:
		return "it may not read the whole prefix"
	case !reached:
		return "it was in no step"
	}
	return ""
}
