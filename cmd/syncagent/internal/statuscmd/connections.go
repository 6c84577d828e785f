package statuscmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// listConnections prints how this agent is connected to the others: what fits a terminal, or all if long is set.
func listConnections(ctx context.Context, env *cli.Env, long bool) error {
	r, err := cli.Ask(ctx, env, env.Agent().Agent.Peers, &apiv1.PeersRequest{})
	if err != nil {
		return err
	}
	if r.GetPaused() && !env.JSON() {
		env.Note("connections are paused; `syncagent peers resume` connects again")
	}
	columns := func(all []string) []string {
		if long || !env.Stdout.IsTerminal() {
			return all
		}
		return []string{all[0], all[3], all[4], all[5], all[6], all[9]}
	}
	cli.ShowTable(env, r.GetPeers(), cli.MessageJSON, columns([]string{"NAME", "ID", "ADDRESS", "STATE", "RTT", "SYNC", "SKEW", "POLICY", "VERSION", "PROBLEM"}),
		func(p *apiv1.Peer) []string { return columns(peerRow(p)) })
	unexplained := func(p *apiv1.Peer) bool { return !p.GetConnected() && p.GetError() == "" }
	if !r.GetPaused() && !env.JSON() && slices.ContainsFunc(r.GetPeers(), unexplained) {
		env.Note("a host that is away may only lack a direct connection so far; `syncagent hosts` also asks through others")
	}
	return nil
}

func peerRow(p *apiv1.Peer) []string {
	rtt, seen, skew := "-", "-", "-"
	if p.RttMs != nil {
		rtt = fmt.Sprintf("%.1fms", p.GetRttMs())
	}
	if p.LastSyncS != nil {
		seen = time.Duration(p.GetLastSyncS()*float64(time.Second)).Round(time.Second).String() + " ago"
	}
	if p.ClockSkewMs != nil {
		d := time.Duration(p.GetClockSkewMs() * float64(time.Millisecond)).Round(time.Millisecond)
		if d.Abs() > 10*time.Second {
			d = d.Round(time.Second)
		}
		skew = d.String()
	}
	return []string{
		cli.OrDash(p.GetAlias()), p.GetPeerId(), cli.OrDash(p.GetAddr()), peerState(p), rtt, seen, skew,
		strconv.FormatUint(p.GetPolicySerial(), 10), cli.OrDash(p.GetVersion()), p.GetError(),
	}
}

func peerState(p *apiv1.Peer) string {
	switch {
	case !p.GetConnected():
		return "away"
	case p.GetEqual():
		return "equal"
	case p.GetLagBlocks() > 0:
		return fmt.Sprintf("%d blocks behind", p.GetLagBlocks())
	}
	return "connected"
}
