package policy

import (
	"context"
	"fmt"
	"sync"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// OfflineKeys reports of which keys no host runs. A host that is not connected to the agent may run, in a large network or behind a
// relay. So the first such key has the agent ask all members. If a question fails, found gets a warning, and the hosts count as offline.
func OfflineKeys(ctx context.Context, agent Agent, found func(Finding)) func(record.PublicKey) bool {
	s, err := agent.Status(ctx)
	if err != nil {
		found(Finding{Warning, fmt.Sprintf("cannot tell which hosts are connected, so all count as offline: %v", err)})
		return func(record.PublicKey) bool { return true }
	}
	connected := map[string]bool{s.GetPeerId(): true}
	for _, p := range s.GetPeers() {
		connected[p.GetPeerId()] = p.GetConnected()
	}
	reached := sync.OnceValue(func() map[string]bool {
		hosts, err := Reached(ctx, agent)
		if err != nil {
			found(Finding{Warning, fmt.Sprintf("cannot ask the hosts that are not connected, so they count as offline: %v", err)})
		}
		return hosts
	})
	return func(key record.PublicKey) bool { return !connected[key.String()] && !reached()[key.String()] }
}

func (p *change) offlineKeys(ctx context.Context) func(record.PublicKey) bool {
	return OfflineKeys(ctx, p.agent, func(f Finding) { p.Findings = append(p.Findings, f) })
}

// Reached reports by peer ID which members the agent reaches, directly or through others.
func Reached(ctx context.Context, agent Agent) (map[string]bool, error) {
	hosts, err := agent.Hosts(ctx, &apiv1.HostsRequest{})
	reached := map[string]bool{}
	for _, h := range hosts {
		reached[h.GetPeerId()] = h.GetState() != apiv1.HostState_HOST_STATE_AWAY
	}
	return reached, err
}
