package statuscmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/unary"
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
	markRelayed(ctx, env, r.GetPeers())
	columns := func(all []string) []string {
		if long || !env.Stdout.IsTerminal() {
			return all
		}
		return []string{all[0], all[3], all[4], all[5], all[6], all[9]}
	}
	cli.ShowTable(env, r.GetPeers(), cli.MessageJSON, columns([]string{"NAME", "ID", "ADDRESS", "STATE", "RTT", "SYNC", "SKEW", "POLICY", "VERSION", "PROBLEM"}),
		func(p *apiv1.Peer) []string { return columns(peerRow(p, env.Stdout.IsTerminal())) })
	listedAway := func(p *apiv1.Peer) bool { return peerState(p, env.Stdout.IsTerminal()) == "away" }
	if !r.GetPaused() && !env.JSON() && slices.ContainsFunc(r.GetPeers(), listedAway) {
		env.Note("a host that is away may only lack a direct connection so far; `syncagent hosts` also asks through others")
	}
	return nil
}

// markRelayed marks the peers that other hosts lead to. Their failed dials are no fault. Of the rest it says that the dial is not the only cause.
func markRelayed(ctx context.Context, env *cli.Env, peers []*apiv1.Peer) {
	unconnected := map[string]*apiv1.Peer{}
	for _, p := range peers {
		if !p.GetConnected() {
			unconnected[p.GetPeerId()] = p
		}
	}
	if len(unconnected) == 0 || len(unconnected) == len(peers) {
		return
	}
	r, err := unary.Call(ctx, answerTimeout(env), env.Agent().Fleet.Hosts, &apiv1.HostsRequest{Timeout: hostsTimeout(env)})
	if err != nil {
		return // the list of connections is right without it
	}
	for _, h := range r.GetHosts() {
		p := unconnected[h.GetPeerId()]
		if p != nil && h.GetState() != apiv1.HostState_HOST_STATE_AWAY {
			p.Relayed = true
			p.Error = ""
		} else if p.GetError() != "" {
			p.Error += "; no relay reaches it either"
		}
	}
}

func peerRow(p *apiv1.Peer, terminal bool) []string {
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
	problem := p.GetError()
	if p.GetRelayed() {
		problem = "none: it is reached through a relay"
	}
	return []string{
		cli.OrDash(p.GetAlias()), p.GetPeerId(), cli.OrDash(p.GetAddr()), peerState(p, terminal), rtt, seen, skew,
		strconv.FormatUint(p.GetPolicySerial(), 10), cli.OrDash(p.GetVersion()), problem,
	}
}

// peerState describes a connection. Scripts know a peer without one as "away", so only a terminal gets another word.
func peerState(p *apiv1.Peer, terminal bool) string {
	switch {
	case p.GetRelayed() && terminal:
		return "relayed"
	case !p.GetConnected():
		return "away"
	case p.GetEqual():
		return "equal"
	case p.GetLagBlocks() > 0:
		return api.Counted(p.GetLagBlocks(), "block") + " behind"
	}
	return "connected"
}
