package client

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// NetworkError is the cause of an error with the code wrong_network: an agent belongs to another network than its Target names.
type NetworkError struct {
	Address     string // of the agent
	Want, Found string
}

func (e *NetworkError) Error() string {
	return "the agent at " + e.Address + " belongs to network " + e.Found + ", not to " + e.Want
}

// networkGuard keeps requests from an agent of another network. Each request names the network, and the agent refuses it or answers
// with its own. An older agent does neither, so it is asked for its network: before a request that may change something, and
// before the answer to a read is passed on.
type networkGuard struct {
	transport
	target    Target
	confirmed atomic.Bool // the agent is of the network; a broken connection ends that, because another agent may answer next
}

// firstReads are the calls with which commands begin, and which change nothing. They need no question before them.
var firstReads = []string{
	apiv1connect.KVGetProcedure, apiv1connect.KVListProcedure, apiv1connect.KVCountProcedure, apiv1connect.KVWatchProcedure,
	apiv1connect.KVHistoryProcedure, apiv1connect.KVDownloadProcedure, apiv1connect.KVClockProcedure,
	apiv1connect.AgentStatusProcedure, apiv1connect.AgentIDProcedure, apiv1connect.AgentPeersProcedure,
	apiv1connect.FleetHostsProcedure, apiv1connect.PolicyShowProcedure, apiv1connect.PolicyLogProcedure,
}

// RoundTrip implements http.RoundTripper. It may change the request, which is the copy of endpoint.send.
func (g *networkGuard) RoundTrip(r *http.Request) (*http.Response, error) {
	if slices.Contains(firstReads, r.URL.Path) {
		return g.read(r)
	}
	if err := g.confirm(r); err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	return g.send(r)
}

// read sends a request that changes nothing, and withholds the answer unless the agent is of the network.
func (g *networkGuard) read(r *http.Request) (*http.Response, error) {
	answer, err := g.send(r)
	if err != nil || answer.StatusCode == http.StatusServiceUnavailable {
		return answer, err
	}
	if err := g.confirm(r); err != nil {
		_ = answer.Body.Close()
		return nil, err
	}
	return answer, nil
}

// send names the network in a request, and checks the one in the answer.
func (g *networkGuard) send(r *http.Request) (*http.Response, error) {
	r.Header.Set(api.NetworkHeader, g.target.Network)
	answer, err := g.transport.RoundTrip(r)
	if err != nil {
		if r.Context().Err() == nil {
			g.confirmed.Store(false)
		}
		return nil, err
	}
	if found := answer.Header.Get(api.NetworkHeader); found != "" {
		if err := g.check(found); err != nil {
			_ = answer.Body.Close()
			return nil, err
		}
	}
	return answer, nil
}

// confirm asks the agent of a request for its network, unless that is known. Every caller may make this call.
func (g *networkGuard) confirm(r *http.Request) error {
	if g.confirmed.Load() {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background()) // without the trace of the request, which would count it as sent
	defer cancel()
	defer context.AfterFunc(r.Context(), cancel)()
	kv := apiv1connect.NewKVClient(doer(g.send), r.URL.Scheme+"://"+r.URL.Host, connect.WithReadMaxBytes(maxAnswer))
	clock, err := kv.Clock(ctx, connect.NewRequest(&apiv1.ClockRequest{Paths: []string{"/network"}}))
	switch {
	case g.confirmed.Load():
		return nil
	case r.Context().Err() != nil:
		return r.Context().Err()
	case err != nil:
		return failed(err)
	}
	return g.check(clock.Msg.GetNetwork())
}

func (g *networkGuard) check(found string) error {
	g.confirmed.Store(found == g.target.Network)
	if found == g.target.Network {
		return nil
	}
	return api.Errorf(api.CodeWrongNetwork, "%w", &NetworkError{Address: g.target.Address, Want: g.target.Network, Found: found})
}

// doer makes a connect.HTTPClient of a function.
type doer func(*http.Request) (*http.Response, error)

func (do doer) Do(r *http.Request) (*http.Response, error) { return do(r) }
