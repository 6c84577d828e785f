package fleet_test

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// patientNetwork gives its members all the time that it may, and tells until when.
type patientNetwork struct {
	reportingNetwork
	ends chan time.Time
}

func (n *patientNetwork) WithPatience(ctx context.Context, _ record.PublicKey, _ time.Duration) (context.Context, context.CancelFunc) {
	end, _ := ctx.Deadline()
	n.ends <- end
	return context.WithCancel(ctx)
}

func TestSlowMembersLeaveTimeForTheEcho(t *testing.T) {
	network := &patientNetwork{ends: make(chan time.Time, 10)}
	end := time.Now().Add(time.Hour)
	ctx, cancel := context.WithDeadline(asAgent(t), end)
	defer cancel()
	if _, err := newHost(t, network).Hosts(ctx, connect.NewRequest(&apiv1.HostsRequest{Echo: true})); err != nil {
		t.Fatal(err)
	}
	if left := end.Sub(<-network.ends); left < 10*time.Second {
		t.Errorf("%s are left", left)
	}
}
