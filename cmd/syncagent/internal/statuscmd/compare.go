//go:build linux && !client

package statuscmd

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/printable"
	"syncagent/internal/unary"
)

// compareWith says what differs between this agent and a peer, and why.
func compareWith(ctx context.Context, env *cli.Env, peer string) error {
	s, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if err != nil {
		return err
	}
	p, err := env.ChoosePeer(s.GetPeers(), peer)
	if err != nil {
		return err
	}
	var paths *apiv1.CompareResponse // nil: the peer could not be asked
	unknown := ""
	if !s.GetPaused() {
		paths, err = comparePaths(ctx, env, p)
		if e := api.ErrorOf(err); e != nil && e.Code == api.CodeDenied {
			return err
		} else if e != nil {
			unknown = e.Message
		}
	}
	reasons := differences(s, p, paths)
	if unknown != "" && p.GetConnected() {
		if p.GetVersion() != s.GetVersion() { // an older agent may not know the request
			unknown += fmt.Sprintf("; it runs syncagent %s, this agent %s", p.GetVersion(), s.GetVersion())
		}
		reasons = append(reasons, diffReason{"unknown", unknown})
	}
	return showDiff(env, s, p, reasons, paths)
}

func comparePaths(ctx context.Context, env *cli.Env, p *apiv1.Peer) (*apiv1.CompareResponse, error) {
	defer env.AgentProgress(ctx, "comparing", p.GetPeerId())()
	return unary.Call(ctx, env.Timeout, env.Agent().Agent.Compare, &apiv1.CompareRequest{PeerId: p.GetPeerId()})
}

type diffReason struct {
	Code    string `json:"code"` // stable
	Message string `json:"message"`
}

// differences lists why two agents may differ. The result r of a comparison, if there is one, counts before what the peer
// reported earlier.
func differences(s *apiv1.StatusResponse, p *apiv1.Peer, r *apiv1.CompareResponse) (reasons []diffReason) {
	add := func(is bool, code, format string, args ...any) {
		if is {
			reasons = append(reasons, diffReason{code, fmt.Sprintf(format, args...)})
		}
	}
	known, sameBlocks, samePolicy := r != nil || p.GetConnected(), p.GetEqual(), p.GetPolicySerial() == s.GetPolicySerial()
	if r != nil {
		sameBlocks, samePolicy = r.GetSameBlocks(), r.GetSamePolicy()
	}
	paused, lag, missing, pending, skew := s.GetPaused(), p.GetLagBlocks(), s.GetMissingEntries(), s.GetPending(), p.GetClockSkewMs()/1000
	add(paused, "away", "connections are paused here, so its data is unknown")
	add(!paused && !known, "away", "it cannot be reached, so its data is unknown")
	add(!paused && known && !sameBlocks && lag > 0, "behind", "it has %s that this agent lacks", api.Counted(lag, "block"))
	add(!paused && known && !sameBlocks && lag == 0, "ahead", "it lacks blocks that this agent has, or has not reported yet")
	switch here, there := s.GetPolicySerial(), p.GetPolicySerial(); {
	case !p.GetConnected():
		add(known && !samePolicy, "policy", "it has another policy")
	case here == there:
		add(!samePolicy, "policy", "its policy has the same serial but a different text")
	default:
		add(!samePolicy, "policy", "its policy has serial %d, the one here %d", there, here)
	}
	add(missing > 0, "missing", "%s not arrived", printable.Plural(missing, "entry that this agent may read has", "entries that this agent may read have"))
	add(pending > 0, "pending", "%s for earlier blocks", printable.Plural(pending, "block here waits", "blocks here wait"))
	add(math.Abs(skew) > 300, "clock", "its clock differs by %.0f s from this host's: new writes of the host that is ahead may not be visible yet", skew)
	return reasons
}

// showDiff prints the comparison. It returns an error if the agents differ.
func showDiff(env *cli.Env, s *apiv1.StatusResponse, p *apiv1.Peer, reasons []diffReason, r *apiv1.CompareResponse) error {
	name := cli.OrDash(p.GetAlias())
	equal := len(reasons) == 0 && r.GetDifferences() == 0
	env.Show(map[string]any{
		"peer_id": p.GetPeerId(), "alias": p.GetAlias(), "equal": equal, "reasons": append([]diffReason{}, reasons...),
		// What both may read, if the peer could be asked; withheld is shown here, and not for the peer.
		"here": r.GetHere(), "there": r.GetThere(), "withheld": r.GetWithheld(), "differences": r.GetDifferences(), "more": r.GetMore(),
		"paths": cli.MessagesJSON(r.GetPaths()),
	}, func() {
		for _, reason := range reasons {
			fmt.Fprintf(env.Stdout, "%-8s %s\n", reason.Code, reason.Message)
		}
		cli.ShowTable(env, r.GetPaths(), nil, []string{"PATH", "DIFFERENCE", "WHY"}, func(d *apiv1.PathDifference) []string {
			return []string{d.GetPath(), strings.ReplaceAll(api.EnumWord(d.GetKind().Descriptor(), d.GetKind().Number()), "_", " "), why(d)}
		})
		switch more := r.GetDifferences() - int64(len(r.GetPaths())); {
		case r.GetMore():
			env.Note("more than %d other paths differ; the comparison stopped counting there", more)
		case more > 0:
			env.Note("%s", printable.Plural(more, "more path differs", "more paths differ"))
		}
		if equal {
			env.Passed("%s has the same blocks and policy, and shows the same at %s", name, api.Counted(r.GetHere(), "path"))
		}
		if n := r.GetWithheld(); n > 0 {
			env.Note("%s may not read %d of the entries here", name, n)
		}
		if n := s.GetWithheldEntries(); n > 0 {
			env.Note("this agent may not read %s that %s may have", printable.Plural(n, "entry", "entries"), name)
		}
	})
	hint := "syncagent hosts --connections shows the state of the connection"
	if s.GetPaused() {
		hint = "syncagent peers resume"
	}
	switch {
	case equal:
		return nil
	case r != nil || slices.ContainsFunc(reasons, func(r diffReason) bool { return r.Code != "away" && r.Code != "unknown" }):
		return api.Errorf("differs", "this agent and %s differ", name)
	}
	return api.Errorf("differs", "cannot compare with %s", name).WithHint("%s", hint)
}

// why describes what keeps the side that is behind from showing the version.
func why(d *apiv1.PathDifference) string {
	side := "there"
	if k := d.GetKind(); k == apiv1.DifferenceKind_DIFFERENCE_KIND_MISSING_HERE || k == apiv1.DifferenceKind_DIFFERENCE_KIND_NEWER_THERE {
		side = "here"
	}
	switch d.GetReason() {
	case apiv1.DifferenceReason_DIFFERENCE_REASON_NOT_ARRIVED:
		return "it has not completely arrived " + side
	case apiv1.DifferenceReason_DIFFERENCE_REASON_NOT_SHOWN:
		return "it is " + side + ", but hidden by the policy or the clock"
	case apiv1.DifferenceReason_DIFFERENCE_REASON_PASSED:
		return "it has become visible " + side + " meanwhile"
	}
	return "unknown"
}
