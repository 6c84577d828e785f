package signing

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/internal/record"
)

// fakeAgent checks and records the signed writes that it gets.
type fakeAgent struct {
	apiv1connect.UnimplementedKVHandler

	network record.NetworkID
	clock   record.HLC
	relayed []*record.Write
	modes   []uint16 // of the entries of those
	refuse  error    // what Relay returns, if set
}

func newFakeAgent() *fakeAgent { return &fakeAgent{clock: record.NewHLC(time.Now())} }

func (f *fakeAgent) Clock(_ context.Context, r *connect.Request[apiv1.ClockRequest]) (*connect.Response[apiv1.ClockResponse], error) {
	answer := &apiv1.ClockResponse{Hlc: f.clock.Next().String(), Network: f.network.String()}
	for _, path := range r.Msg.GetPaths() {
		if err := record.CheckPath(path); err != nil {
			return nil, refusal(api.CodeBadPath)
		}
		if p := r.Msg.GetPermit(); p != nil {
			answer.Modes = append(answer.Modes, 0o640)
		}
	}
	return connect.NewResponse(answer), nil
}

func (f *fakeAgent) Relay(_ context.Context, r *connect.Request[apiv1.RelayRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	if f.refuse != nil {
		return nil, f.refuse
	}
	w, err := record.ParseWrite(r.Msg.GetWrite(), record.PublicKey{})
	if err != nil {
		return nil, err
	}
	for i, b := range r.Msg.GetEntries() {
		e, err := record.ParseEntry(b)
		if err != nil {
			return nil, err
		}
		if e.ID() != w.Slots[i].Entry || !w.Slots[i].Matches(f.network, e.Path) {
			return nil, errors.New("the entry is not that of its slot")
		}
		f.modes = append(f.modes, e.Mode)
	}
	f.relayed = append(f.relayed, w)
	return connect.NewResponse(&apiv1.WriteResponse{Paths: int64(len(w.Slots))}), nil
}

// refusal is an error as an agent sends it.
func refusal(code api.Code) error {
	c := connect.NewError(code.Connect(), errors.New("refused"))
	detail, err := connect.NewErrorDetail(&apiv1.ErrorInfo{Code: string(code), Message: "refused"})
	if err != nil {
		return err
	}
	c.AddDetail(detail)
	return c
}

// dial serves an agent until the test ends, and returns its client.
func dial(t *testing.T, agent apiv1connect.KVHandler) *client.Client {
	t.Helper()
	_, handler := apiv1connect.NewKVHandler(agent)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	c, err := client.DialTargets(client.Target{Address: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
