package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// A host that goes may have the only copy of a value, or of the policy. Others fetch these as always; this host only has to wait until a
// host that stays has confirmed each.

const (
	defaultLeave = time.Minute
	stopWrites   = 1024     // a stop asks about so many of the last writes: older ones had their time
	stopValues   = 16 << 10 // or about as many as have so many values
	policyPoll   = 100 * time.Millisecond
)

// Leaver is the part of a crdtstore.Store that frees the place of an invited host, and the room that its chains take.
type Leaver interface {
	Leave(ctx context.Context) error
	CompactToLeave(ctx context.Context) (replaced bool)
}

// Leave hands over all values of this host and its policy, and then frees its place. It compacts in the time that is left.
func (q *Querier) Leave(ctx context.Context, r *connect.Request[apiv1.LeaveRequest]) (*connect.Response[apiv1.LeaveResponse], error) {
	timeout, err := timeoutOf(r.Msg.GetTimeout(), defaultLeave)
	if err != nil {
		return nil, err
	}
	o := q.own
	if o.Leaver == nil || o.Departure == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this agent cannot leave"))
	}
	if !o.Store.Policy().Member(o.Self) {
		return nil, &api.Error{Code: api.CodePrecondition, Message: "this host is no member, so no other host takes its writes",
			Hint: "`syncagent status` says why"}
	}
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	end := time.Now().Add(timeout)
	o.Departure.begin()
	var out *apiv1.LeaveResponse
	stay, err := o.Mirrors.LeaveLocks(ctx) // first, so that the handover has its deletes
	if err == nil {
		err = o.unregister(ctx, true)
	}
	if err == nil {
		out, err = o.leave(ctx, timeout, r.Msg.GetDrop())
	}
	switch {
	case err != nil:
		o.Departure.fail()
		stay()
		_ = o.unregister(context.WithoutCancel(ctx), false) // its alarms have the error
	case o.SayLeft != nil:
		o.SayLeft(ctx)
	}
	if err != nil {
		return nil, err
	}
	o.compactUntil(ctx, end)
	return connect.NewResponse(out), nil
}

func (o Responder) unregister(ctx context.Context, leaves bool) error {
	if o.Unregister == nil {
		return nil
	}
	return o.Unregister(ctx, leaves)
}

const hintTryAgain = "keep this agent running and try again, with a longer --timeout; `syncagent hosts` shows which hosts are reached"

func (o Responder) leave(ctx context.Context, timeout time.Duration, drop bool) (*apiv1.LeaveResponse, error) {
	end := time.Now().Add(timeout)
	asking, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	policy := make(chan bool, 1)
	go func() { policy <- o.awaitPolicy(asking) }()
	left, err := o.handOver(asking, timeout, func(fn func(crdtstore.Copy) error) error { return o.Copies.Copies(ctx, fn) })
	if err != nil {
		cancel()
	}
	left.PolicyUnconfirmed = !<-policy
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, &api.Error{Code: api.CodeReplicas, Message: "the values of this host were not all checked: " + err.Error(), Err: err, Hint: hintTryAgain}
	}
	if loss := left.loss(); loss != nil && !drop {
		return nil, loss
	}
	freeing, cancelFreeing := context.WithTimeout(ctx, max(time.Until(end), 2*lastAnswer))
	defer cancelFreeing()
	left.Invited = o.Store.Policy().Invited(o.Self)
	if err := o.freePlace(freeing); err != nil {
		return nil, &api.Error{Code: api.CodeReplicas, Message: err.Error(), Err: err, Hint: hintTryAgain}
	}
	return left.LeaveResponse, nil
}

// leftOver is the outcome of a handover.
type leftOver struct {
	*apiv1.LeaveResponse
	holders []string // a few of the hosts that could have confirmed a value, and did not
}

// handOver waits until hosts that stay have confirmed the copies that list gives, or until asking ends. It counts all copies in any case.
func (o Responder) handOver(asking context.Context, patience time.Duration, list func(func(crdtstore.Copy) error) error) (leftOver, error) {
	left, rights := leftOver{LeaveResponse: &apiv1.LeaveResponse{}}, o.Store.Policy()
	stays := func(k record.PublicKey) bool { return !rights.Stopped(k) }
	s := o.newSurvey(patience, func(confirmed, open []crdtstore.Copy) error {
		for _, c := range confirmed {
			left.Confirmed++
			left.HandedOver += int64(c.Own)
		}
		for _, c := range open {
			switch {
			case len(c.Holders) == 0 && (c.Live || c.Delete):
				left.Private++
			case len(c.Holders) == 0: // an expired or old version, which no other host needs
			case c.Live || c.Own > 0 || slices.ContainsFunc(c.Holders, stays):
				left.Unconfirmed++
				left.holders = withHosts(left.holders, c.Holders, rights)
			}
		}
		return nil
	})
	if err := list(func(c crdtstore.Copy) error { return s.add(asking, c) }); err != nil {
		return left, err
	}
	return left, s.flush(asking)
}

// loss returns an error that names what would go with this host, or nil.
func (l leftOver) loss() error {
	var lines []string
	hint := hintTryAgain + "; --drop accepts the loss"
	if l.Private > 0 {
		lines = append(lines, fmt.Sprintf("no other host may read %d of the values and deletes of this host", l.Private))
		hint = "first let a host that stays read them (`syncagent acl show` lists the rights), or accept their loss with --drop"
	}
	if l.Unconfirmed > 0 {
		lines = append(lines, fmt.Sprintf("no other host has confirmed %d of the values of this host: the hosts that may hold them are away, behind or leaving (%s)",
			l.Unconfirmed, joined(l.holders)))
	}
	if l.PolicyUnconfirmed {
		lines = append(lines, "no host that stays has confirmed the policy of this host")
	}
	if len(lines) == 0 {
		return nil
	}
	return &api.Error{Code: api.CodeReplicas, Message: strings.Join(lines, "\n"), Hint: hint}
}

func joined(names []string) string { return strings.Join(slices.Sorted(slices.Values(names)), ", ") }

// awaitPolicy reports whether a member that stays confirms the policy before ctx ends. A host that is the only member needs none.
// Policies travel on every connection, so only connected members are asked.
func (o Responder) awaitPolicy(ctx context.Context) bool {
	leaves := map[record.PublicKey]bool{o.Self: true}
	for {
		rights := o.Store.Policy()
		members := rights.Members()
		if !slices.ContainsFunc(members, func(k record.PublicKey) bool { return !leaves[k] && !rights.Stopped(k) }) {
			return len(members) == 1
		}
		for _, k := range o.connectedMembers() {
			stays, has, err := o.askPolicy(ctx, k)
			if stays && has {
				return true
			}
			leaves[k] = err == nil && !stays
		}
		if !pause.For(ctx, policyPoll) {
			return false
		}
	}
}

// askPolicy asks a member whether it stays, and whether it has the policy of this host in force.
func (o Responder) askPolicy(ctx context.Context, member record.PublicKey) (stays, has bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeout)
	defer cancel()
	answer, err := o.askHolds(ctx, member, nil)
	if err != nil || !answer.Stays {
		return false, false, err
	}
	report, err := o.askReport(ctx, member)
	return true, err == nil && inforce.SamePolicy(o.policyReport(), report), err
}

// BeforeStop is Leave for an agent that stops whatever the outcome, and may start again. It hands over the last writes only, and gives up
// as soon as no member is connected.
func (o Responder) BeforeStop(ctx context.Context) error {
	if !o.Store.Policy().Member(o.Self) {
		return nil
	}
	permanent := o.Store.Policy().Permanent(o.Self) // then a stop is no departure
	var unsaid error
	if !permanent {
		unsaid = o.Leaver.Leave(ctx) // also without a connection: a later sync tells others until when this host ran
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	if len(o.connectedMembers()) == 0 {
		return unsaid
	}
	watching.Go(func() {
		defer cancel()
		for pause.For(ctx, nextHolder) {
			if len(o.connectedMembers()) == 0 {
				return
			}
		}
	})
	left, err := o.handOver(ctx, defaultLeave, func(fn func(crdtstore.Copy) error) error {
		return o.Copies.LastCopies(ctx, stopWrites, stopValues, fn)
	})
	if err == nil {
		err = left.loss()
	}
	if unsaid != nil || permanent {
		return errors.Join(err, unsaid)
	}
	return errors.Join(err, o.awaitFree(ctx))
}

// connectedMembers returns the other members that this host has a connection to.
func (o Responder) connectedMembers() (keys []record.PublicKey) {
	rights := o.Store.Policy()
	for _, p := range o.Peers.Peers() {
		if key, err := record.ParsePublicKey(p.GetPeerId()); err == nil && p.GetConnected() && rights.Member(key) {
			keys = append(keys, key)
		}
	}
	rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys
}

// freePlace says that this host stops, and waits until another member knows it.
func (o Responder) freePlace(ctx context.Context) error {
	if err := o.Leaver.Leave(ctx); err != nil {
		return err
	}
	return o.awaitFree(ctx)
}

// awaitFree waits until another member knows that this host has stopped, if it came by an invitation.
func (o Responder) awaitFree(ctx context.Context) error {
	for o.Store.Policy().Invited(o.Self) {
		if members := o.connectedMembers(); len(members) > 0 && o.reportOf(ctx, members[0]).GetAskerStopped() {
			break
		}
		if !pause.For(ctx, leastPoll) {
			return errors.New("no member has confirmed that the place of this host is free")
		}
	}
	return nil
}

// reportOf returns nil if the member does not answer.
func (o Responder) reportOf(ctx context.Context, member record.PublicKey) *apiv1.HostReport {
	ctx, cancel := context.WithTimeout(ctx, lastAnswer)
	defer cancel()
	report, err := o.askReport(ctx, member)
	if err != nil {
		return nil
	}
	return report
}
