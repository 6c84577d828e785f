package policyedit

import (
	"context"
	"sync"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// offlineKeys reports of which keys no host runs. A host that is not connected to the agent may run, in a large network or behind a
// relay. So the first such key has the agent ask all members.
func offlineKeys(ctx context.Context, env *cli.Env) func(record.PublicKey) bool {
	s, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if err != nil {
		env.Warn("cannot tell which hosts are connected, so all count as offline: %v", err)
		return func(record.PublicKey) bool { return true }
	}
	connected := map[string]bool{s.GetPeerId(): true}
	for _, p := range s.GetPeers() {
		connected[p.GetPeerId()] = p.GetConnected()
	}
	reached := sync.OnceValue(func() map[string]bool {
		hosts, err := askReached(ctx, env)
		if err != nil {
			env.Warn("cannot ask the hosts that are not connected, so they count as offline: %v", err)
		}
		return hosts
	})
	return func(key record.PublicKey) bool { return !connected[key.String()] && !reached()[key.String()] }
}

// askReached reports by peer ID which members the agent reaches, directly or through others.
func askReached(ctx context.Context, env *cli.Env) (map[string]bool, error) {
	answer, err := cli.Ask(ctx, env, env.Agent().Fleet.Hosts, &apiv1.HostsRequest{})
	reached := map[string]bool{}
	for _, h := range answer.GetHosts() {
		reached[h.GetPeerId()] = h.GetState() != apiv1.HostState_HOST_STATE_AWAY
	}
	return reached, err
}
