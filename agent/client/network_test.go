package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// agentOfNetwork notes its calls. An old one ignores api.NetworkHeader.
type agentOfNetwork struct {
	apiv1connect.UnimplementedKVHandler
	network string

	mu    sync.Mutex
	calls []string
}

func (a *agentOfNetwork) note(call string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls = append(a.calls, call)
}

func (a *agentOfNetwork) Clock(context.Context, *connect.Request[apiv1.ClockRequest]) (*connect.Response[apiv1.ClockResponse], error) {
	a.note("clock")
	return connect.NewResponse(&apiv1.ClockResponse{Network: a.network}), nil
}

func (a *agentOfNetwork) Get(context.Context, *connect.Request[apiv1.GetRequest]) (*connect.Response[apiv1.GetResponse], error) {
	a.note("get")
	return connect.NewResponse(&apiv1.GetResponse{}), nil
}

func (a *agentOfNetwork) Delete(context.Context, *connect.Request[apiv1.DeleteRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	a.note("delete")
	return connect.NewResponse(&apiv1.WriteResponse{}), nil
}

func TestCallsReachOnlyTheNetworkOfTheTarget(t *testing.T) {
	for _, c := range []struct {
		name, network string
		old           bool
		calls, want   []string
	}{
		{"a read confirms the network", "ours", false, []string{"get", "delete"}, []string{"get", "delete"}},
		{"an old agent is asked once", "ours", true, []string{"delete", "get", "delete"}, []string{"clock", "delete", "get", "delete"}},
		{"another network", "other", false, []string{"delete"}, []string{"clock"}},
		{"an old agent of another network", "other", true, []string{"get", "delete"}, []string{"get", "clock", "clock"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			agent := &agentOfNetwork{network: c.network}
			_, handler := apiv1connect.NewKVHandler(agent)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !c.old {
					w.Header().Set(api.NetworkHeader, c.network)
				}
				handler.ServeHTTP(w, r)
			}))
			defer server.Close()
			client, err := DialTargets(Target{Address: server.URL, Network: "ours"})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			for _, call := range c.calls {
				if call == "get" {
					_, err = client.KV.Get(t.Context(), connect.NewRequest(&apiv1.GetRequest{}))
				} else {
					_, err = client.KV.Delete(t.Context(), connect.NewRequest(&apiv1.DeleteRequest{}))
				}
				wrong, refused := errors.AsType[*NetworkError](err)
				if (c.network == "ours" && err != nil) || (c.network != "ours" && (!refused || wrong.Found != c.network)) {
					t.Errorf("%s: %v", call, err)
				}
			}
			server.Close() // it waits for its handlers
			if !slices.Equal(agent.calls, c.want) {
				t.Errorf("the agent got %q, want %q", agent.calls, c.want)
			}
		})
	}
}
