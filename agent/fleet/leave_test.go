package fleet_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
)

func (m *member) leave(ctx context.Context, drop bool) (*apiv1.LeaveResponse, error) {
	r, err := m.Leave(ctx, connect.NewRequest(&apiv1.LeaveRequest{Drop: drop, Timeout: durationpb.New(10 * time.Second)}))
	if err != nil {
		return nil, err
	}
	return r.Msg, nil
}

func TestG1_LeaveNeedsAHostThatStays(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(n *network, value *crdtstore.Copy)
		refusal string
		took    time.Duration // at most
	}{
		"a reader has it":            {func(*network, *crdtstore.Copy) {}, "", time.Second},
		"the other reader hangs":     {func(n *network, v *crdtstore.Copy) { n.all["web2"].hangs, v.Holders = true, n.keys("web2", "db1") }, "", 4 * time.Second},
		"the reader gets it late":    {func(n *network, _ *crdtstore.Copy) { n.all["db1"].from = time.Now().Add(5 * time.Second) }, "", 6 * time.Second},
		"the reader lacks it":        {func(n *network, _ *crdtstore.Copy) { n.all["db1"].copies = nil }, "confirmed 1 of the values", 10 * time.Second},
		"the reader is away":         {func(n *network, _ *crdtstore.Copy) { n.all["db1"].away = true }, "(db1)", 10 * time.Second},
		"nobody else may read it":    {func(_ *network, v *crdtstore.Copy) { v.Holders = nil }, "may read 1 of the values", time.Second},
		"nobody else needs a delete": {func(_ *network, v *crdtstore.Copy) { v.Holders, v.Live = nil, false }, "", time.Second},
		"nobody else has the policy": {func(n *network, _ *crdtstore.Copy) { n.all["web1"].store.InForce = fake.Policy(2, "/") }, "the policy", 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				web1 := n.all["web1"]
				web1.copies, n.all["db1"].copies = values(1, n.keys("db1")), values(1, nil)
				c.prepare(n, &web1.copies[0])
				began := time.Now()
				_, err := web1.leave(t.Context(), false)
				if c.refusal == "" && err != nil || c.refusal != "" && (api.CodeOf(err) != api.CodeReplicas || !strings.Contains(err.Error(), c.refusal)) {
					t.Errorf("%v, want the refusal %q", err, c.refusal)
				}
				if took := time.Since(began); took > c.took {
					t.Errorf("it took %s", took)
				}
				if web1.stays() != (err != nil) {
					t.Errorf("after the error %v, stays is %v", err, web1.stays())
				}
				if _, err := web1.leave(t.Context(), true); err != nil {
					t.Errorf("with drop: %v", err)
				}
			})
		})
	}
}

func TestG1_HostsThatLeaveDoNotVouchForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		a, b := n.all["web1"], n.all["web2"]
		a.copies, b.copies = values(1, n.keys("web2")), values(1, n.keys("web1"))
		var errA, errB error
		var both sync.WaitGroup
		both.Go(func() { _, errA = a.leave(t.Context(), false) })
		both.Go(func() { _, errB = b.leave(t.Context(), false) })
		both.Wait()
		if errA == nil && errB == nil {
			t.Error("both have left, and the value with them")
		}
	})
}

// One value whose reader is away must not use up the time of all others, and one reader that has everything is the only one asked.
func TestLeaveWithManyValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 3*progress.MaxHolds + 5
		n := newNetwork(t)
		web1 := n.all["web1"]
		web1.copies, n.all["db1"].copies, n.all["web2"].copies = values(count, n.keys("db1", "web2")), values(count, nil), values(count, nil)
		web1.copies[0].Holders, n.all["db2"].away = n.keys("db2"), true
		out, err := web1.leave(t.Context(), true)
		if err != nil || out.GetConfirmed() != count-1 || out.GetUnconfirmed() != 1 {
			t.Errorf("%v, %v", out, err)
		}
		if asked := n.all["db1"].asked.Load() + n.all["web2"].asked.Load(); asked != count-1 {
			t.Errorf("%d versions were asked for", asked)
		}
	})
}

func TestG1_StopWaitsUntilAReaderHasTheWrites(t *testing.T) {
	for _, c := range []struct {
		after, least, most time.Duration
		handedOver         bool
	}{{0, 0, time.Second / 2, true}, {time.Second, time.Second, 2 * time.Second, true}, {time.Hour, 3 * time.Second, 3 * time.Second, false}} {
		synctest.Test(t, func(t *testing.T) {
			n, began := newNetwork(t), time.Now()
			h, reader := n.all["web1"], n.all["db1"]
			h.copies, reader.copies, reader.from = values(300, n.keys("web2", "db1", "db2")), values(300, nil), began.Add(c.after)
			n.all["web2"].hangs, n.all["db2"].away = true, true
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			err := h.own.BeforeStop(ctx)
			if took := time.Since(began); (err == nil) != c.handedOver || took < c.least || took > c.most {
				t.Errorf("a reader has all after %s: the stop took %s, with the error %v", c.after, took, err)
			}
			if !h.stays() {
				t.Error("a host that only stops says that it leaves, so hosts that stop together would wait for each other")
			}
		})
	}
}
