package fleet_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// farNetwork has web2, which mirrors /web and answers at once, and db1 on a slow line, which mirrors /db.
type farNetwork struct {
	fake.SampleNetwork
	delay time.Duration // of each answer of db1
	fault string        // of its mirror
}

func (n *farNetwork) WithPatience(ctx context.Context, _ record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, usual+n.delay)
}

func (n *farNetwork) Follow(ctx context.Context, peer record.PublicKey, of []progress.PathVersion, want progress.Stage) (p progress.Progress, err error) {
	mirrored := "/web"
	switch peer.String() {
	case fake.SamplePeers["db2"]:
		return n.SampleNetwork.Follow(ctx, peer, of, want)
	case fake.SamplePeers["db1"]:
		if !pause.For(ctx, n.delay) {
			return p, ctx.Err()
		}
		mirrored, p.Fault = "/db", holdup.Fault(n.fault)
	}
	for _, placed := range of {
		r := progress.Reached{Stage: progress.StageStored, Unmirrored: placed.Path != mirrored}
		if !r.Unmirrored && p.Fault.IsZero() {
			r.Stage = progress.StageMirrored
		}
		p.Of = append(p.Of, r)
	}
	return p, nil
}

func TestQuickHostDoesNotHideOneOnASlowLine(t *testing.T) {
	for _, delay := range []time.Duration{5 * time.Second, 9 * time.Second} {
		for _, fault := range []string{"", "its check fails"} {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t, &farNetwork{delay: delay, fault: fault})
				r, err := h.Wait(asAgent(t), connect.NewRequest(&apiv1.WaitRequest{
					Paths: []string{"/web", "/db"}, Version: record.Version{HLC: 1}.WriteString(), Stage: apiv1.Stage_STAGE_MIRRORED, Agents: 1,
				}))
				if err != nil {
					t.Fatal(err)
				}
				if r.Msg.GetDone() != (fault == "") || len(r.Msg.GetSilentReaders()) > 0 {
					t.Errorf("delay %s, fault %q: done %t, silent %q", delay, fault, r.Msg.GetDone(), r.Msg.GetSilentReaders())
				}
			})
		}
	}
}
