//go:build linux && !client

package services

import (
	"context"
	"sync"
	"sync/atomic"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
)

// agentNews watches the agent for what concerns the follower: another policy, a write to a copy of the services file, and the agent's end.
// Only one goroutine may use it.
type agentNews struct {
	agent *client.Client

	watches atomic.Bool // the watch has been started, and has not ended
	arrived atomic.Bool // an event, since the last call of forget
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// watch starts the watch, unless it runs. Its first event is the present state, so nothing that came before is lost.
func (n *agentNews) watch(ctx context.Context) {
	if n.watches.Load() {
		return
	}
	n.close()
	n.watches.Store(true)
	ctx, n.cancel = context.WithCancel(ctx)
	n.running.Go(func() {
		defer n.watches.Store(false)
		// Client.Follow would hide a restart of the agent.
		events, err := n.agent.KV.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{api.ServicesPrefix}}))
		if err != nil {
			return
		}
		defer events.Close() //nolint:errcheck // the next look reports an agent that does not answer
		for events.Receive() {
			n.arrived.Store(true)
		}
	})
}

// forget drops the events so far. Call it before asking the agent.
func (n *agentNews) forget() { n.arrived.Store(false) }

// isQuiet reports whether it is known that nothing has happened since forget.
func (n *agentNews) isQuiet() bool { return n.watches.Load() && !n.arrived.Load() }

// close ends the watch, and waits for that.
func (n *agentNews) close() {
	if n.cancel != nil {
		n.cancel()
	}
	n.running.Wait()
}
