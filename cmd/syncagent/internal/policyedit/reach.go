package policyedit

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/unary"
)

// A policy is made on one host, which may be cut off. That refuses no change. But before a change that keeps versions, the command says
// whose writes it may not have seen, and after every change it says which members lack the policy. If all of them lack a policy that
// takes a right away, the command fails.
//
// Apart from that case, both wait only for hosts that are reached, so they cost one question if all others are up to date or away.

const (
	reachWait   = 2 * time.Second        // for hosts that are reached
	revokeWait  = 5 * time.Second        // for the first host that confirms a revocation, or any other loss of a right
	firstAnswer = 500 * time.Millisecond // for a host to answer; it grows whenever one does not
	firstPause  = 10 * time.Millisecond  // between two questions; it doubles
	longestRest = 250 * time.Millisecond
	perMember   = 30 * time.Millisecond // that has confirmed: both waits are so much longer
	hostsNamed  = 10
)

// member is what the agent knows of another member, and what that member has answered.
type member struct {
	*apiv1.Host
	peer   *apiv1.Peer
	paused bool // the agent dials nobody
}

// reached reports whether the member is connected, or answers through others.
func (m member) reached() bool { return m.GetState() != apiv1.HostState_HOST_STATE_AWAY }

// dialling reports whether the agent has an address of a member that is not connected, and no attempt has failed yet.
func (m member) dialling() bool {
	return !m.reached() && !m.paused && !m.GetStopped() && m.peer.GetAddr() != "" && m.peer.GetError() == ""
}

// mayRun reports whether the member may be running with an earlier policy. That is not so for an invited host that has said that it
// stops, nor for a host that was admitted and never started. An agent that has met a member has spread its address or its heartbeat, but
// this agent may lack both for a member that is older than its store.
func (m member) mayRun(olderThanStore bool) bool {
	hasRun := olderThanStore || m.peer.GetAddr() != "" || m.GetFollowsHandovers() || m.GetLastHeard() != nil || len(m.GetInvitations()) > 0
	return m.reached() || (hasRun && !m.GetStopped())
}

// hasPolicy reports whether the member has the policy of the agent, whose report is own.
func (m member) hasPolicy(own *apiv1.HostReport) bool {
	if m.GetReport().GetPolicySerial() == 0 { // without a report, it has told its serial on the connection
		return m.peer.GetPolicySerial() == own.GetPolicySerial()
	}
	return inforce.SamePolicy(own, m.GetReport())
}

// mayBeAhead reports whether the member may have writes that the agent lacks.
func (m member) mayBeAhead(own *apiv1.HostReport) bool {
	switch {
	case !answers(m.Host):
		return true
	case m.peer.GetEqual():
		return false
	case own.GetBlockDigest() != "" && m.GetReport().GetBlockDigest() == own.GetBlockDigest(): // it need not be connected
		return false
	}
	neverSynced := m.peer.GetConnected() && m.peer.LastSyncS == nil
	return neverSynced || m.peer.GetLagBlocks() > 0 || m.GetReport().GetBlocks() > own.GetBlocks()
}

// awaitMembers asks the other members until done holds for each, or again returns false. It returns those for which done never held, and
// the number of the others.
func awaitMembers(ctx context.Context, env *cli.Env, done func(member, *apiv1.HostReport) bool,
	again func(open []member, confirmed int, waited time.Duration) bool,
) (open []member, confirmed int, err error) {
	// In a large network, this connects the agent to the members that it has left out.
	if _, err := unary.Call(ctx, cli.ShortTimeout, env.Agent().Agent.Peers, &apiv1.PeersRequest{}); err != nil {
		return nil, 0, err
	}
	settled := map[string]bool{}
	patience, rest := firstAnswer, firstPause
	for began := time.Now(); ; rest = min(2*rest, longestRest) {
		own, members, err := askMembers(ctx, env, patience)
		if err != nil {
			return nil, 0, err
		}
		open = slices.DeleteFunc(members, func(m member) bool {
			if done(m, own) {
				settled[m.GetPeerId()] = true
			}
			return settled[m.GetPeerId()]
		})
		waited := time.Since(began) - time.Duration(len(settled))*perMember
		if len(open) == 0 || !again(open, len(settled), waited) {
			return open, len(settled), nil
		}
		if slices.ContainsFunc(open, func(m member) bool { return m.GetState() == apiv1.HostState_HOST_STATE_SILENT }) {
			patience = min(4*patience, revokeWait-reachWait) // so the questions end with reachWait and revokeWait
		}
		if waited < reachWait {
			patience = min(patience, max(firstAnswer, reachWait-waited))
		}
		if !pause.For(ctx, rest) {
			return nil, 0, ctx.Err()
		}
	}
}

// askMembers returns the report of the agent, and the other members.
func askMembers(ctx context.Context, env *cli.Env, patience time.Duration) (own *apiv1.HostReport, members []member, err error) {
	hosts, err := unary.Call(ctx, cli.ShortTimeout, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{Timeout: durationpb.New(patience)})
	if err != nil {
		return nil, nil, err
	}
	status, err := unary.Call(ctx, cli.ShortTimeout, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if err != nil {
		return nil, nil, err
	}
	if status.GetNotSynced() { // it knows neither the members nor their policy
		return nil, nil, errors.New(firstsync.Cause)
	}
	peers := map[string]*apiv1.Peer{}
	for _, p := range status.GetPeers() {
		peers[p.GetPeerId()] = p
	}
	for _, h := range hosts.GetHosts() {
		if h.GetPeerId() == status.GetPeerId() {
			own = h.GetReport()
		} else {
			members = append(members, member{h, peers[h.GetPeerId()], status.GetPaused()})
		}
	}
	return own, members, nil
}

// whileReached is the usual end of awaitMembers.
func whileReached(open []member, _ int, waited time.Duration) bool {
	return waited < reachWait && slices.ContainsFunc(open, member.reached)
}

// namesOf lists members for a message. It leaves out invited hosts that have stopped, unless there are no others: most never return.
func namesOf(members []member) (names []string) {
	if running := withoutStopped(members); len(running) > 0 {
		members = running
	}
	for _, m := range members {
		names = append(names, m.GetName())
	}
	return names
}

func withoutStopped(members []member) []member {
	return slices.DeleteFunc(slices.Clone(members), member.GetStopped)
}

// untilLeft is the end of awaitMembers for a change that at least one member must get. It also waits for members that the agent has
// failed to dial: a script may narrow the policy right after it has restarted them.
func untilLeft(open []member, confirmed int, waited time.Duration) bool {
	if confirmed > 0 {
		return whileReached(open, confirmed, waited)
	}
	return waited < revokeWait && slices.ContainsFunc(open, func(m member) bool { return m.reached() || (!m.GetStopped() && !m.paused) })
}

const hintRepeat = "keep this agent running, and repeat the command until it succeeds. `syncagent hosts` shows which hosts are reached"

// reach is a change that a command has put in force on its agent, or has found in force there.
type reach struct {
	signed   []byte      // the text that the command has applied, or nil
	before   *acl.Signed // the text that it has replaced; nil: those that other members may still have
	onlyAdds bool        // the command takes no right away
}

// confirm waits briefly for the members to get the policy in force, and says which of them lack it. It fails if another change has won,
// or if this one takes a right away and has not left the host.
func (r reach) confirm(ctx context.Context, env *cli.Env) error {
	open, confirmed, err := awaitMembers(ctx, env, member.hasPolicy, whileReached)
	mustLeave := confirmed == 0 && (err != nil || len(open) > 0) && r.mustLeave(ctx, env, open)
	if mustLeave && err == nil {
		env.IfInterrupted("the policy is in force on this host, and goes on to the others", hintRepeat)
		open, confirmed, err = awaitMembers(ctx, env, member.hasPolicy, untilLeft)
	}
	switch {
	case mustLeave && ctx.Err() != nil:
		return ctx.Err()
	case lostToFork(ctx, env, r.signed):
		return lostRace()
	case mustLeave && err != nil:
		return api.Errorf(api.CodeReplicas, "the policy is in force on this host, but the state of the others is unknown: %v", err).WithHint(hintRepeat)
	case mustLeave && confirmed == 0 && len(open) > 0:
		return onlyHere(open)
	case err != nil:
		env.Note("cannot tell which members have the policy: %v", err)
	case len(withoutStopped(open)) > 0:
		env.Note("not confirmed by %s: a host gets the policy when it connects to one that has it", cli.Some(namesOf(open)))
	case confirmed > 0:
		env.Note("confirmed by %s", api.Counted(confirmed, "other member"))
	}
	return nil
}

// mustLeave reports whether the change may take a right away that other members still grant. Open has all other members, or is empty if
// the agent has not listed them.
func (r reach) mustLeave(ctx context.Context, env *cli.Env, open []member) bool {
	if r.onlyAdds {
		return false
	}
	taken, err := policy.RestrictionSince(ctx, agent{env}, r.before, lastHeard(open))
	remains := func(m member) bool {
		key, _ := record.ParsePublicKey(m.GetPeerId()) // the zero key has not joined
		return m.mayRun(taken.Earlier[key]) && !taken.Joined[key]
	}
	switch {
	case err == nil && !taken.Any:
		return false
	case len(open) > 0:
		return slices.ContainsFunc(open, remains)
	}
	return err == nil || r.before == nil || mayHaveOthers(r.before) // it fails if the caller has replaced its own key
}

// lastHeard returns the latest time at which one of the members that are away was connected, or zero if the agent knows none.
func lastHeard(members []member) (last time.Time) {
	for _, m := range members {
		if at := m.GetLastHeard(); at != nil && at.AsTime().After(last) {
			last = at.AsTime()
		}
	}
	return last
}

// mayHaveOthers reports whether a text allows more than one member.
func mayHaveOthers(text *acl.Signed) bool {
	return len(text.File.Invitations()) > 0 || acl.CompileFile(text.Network, text.File).MemberCount() > 1
}

func onlyHere(open []member) error {
	return api.Errorf(api.CodeReplicas, "the policy is in force on this host only, so the rights that it takes away still work elsewhere: no other member has confirmed it (%s)",
		cli.Some(namesOf(open))).WithHint(hintRepeat)
}

func lostRace() error {
	return api.Errorf(api.CodePrecondition, "another policy was made at the same time, and is in force instead of this one").
		WithHint("`syncagent acl log` lists what is missing, and says how to merge the two")
}

// lostToFork reports whether the policy in force is known to lack the changes of a signed text.
func lostToFork(ctx context.Context, env *cli.Env, signed []byte) bool {
	own, err := acl.ParseSigned(signed)
	if err != nil {
		return false
	}
	now, err := env.Policy(ctx)
	return err == nil && !now.Descends(own)
}

// confirmRevoked is reach.confirm for a revocation, which stays in force even if it loses a race.
func confirmRevoked(ctx context.Context, env *cli.Env, who string) error {
	again := func(open []member, confirmed int, waited time.Duration) bool {
		if confirmed > 0 {
			return whileReached(open, confirmed, waited)
		}
		return waited < revokeWait && slices.ContainsFunc(open, func(m member) bool { return m.reached() || m.dialling() })
	}
	const hint = "keep this agent running, and repeat the command until it succeeds; then replace the secrets. `syncagent hosts` shows which hosts are reached"
	// An interrupt ends only this wait. The agent has stored the new policy, and keeps sending it to the other members.
	env.IfInterrupted(who+" is revoked on this host, and the policy goes on to the others", hint)
	open, confirmed, err := awaitMembers(ctx, env, member.hasPolicy, again)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return api.Errorf(api.CodeReplicas, "%s is revoked on this host, but the state of the others is unknown: %v", who, err).WithHint(hint)
	case confirmed == 0 && len(open) > 0:
		return api.Errorf(api.CodeReplicas, "%s is revoked on this host only: no other member has confirmed it (%s)", who, cli.Some(namesOf(open))).WithHint(hint)
	case len(withoutStopped(open)) > 0:
		env.Warn("not confirmed by %s: a host accepts the key until it connects to one that has the policy", cli.Some(namesOf(open)))
	case confirmed > 0:
		env.Note("confirmed by %s", api.Counted(confirmed, "other member"))
	}
	return nil
}
