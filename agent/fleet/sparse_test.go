package fleet_test

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// largeNetwork is a large network with one other host, web2, which runs and is not connected.
type largeNetwork struct {
	fake.Network
	id       string
	report   *apiv1.HostReport
	caughtUp bool          // this host has all of its blocks
	behind   time.Duration // its clock
	frozen   bool          // it answers nothing
	idle     atomic.Bool   // it has a connection, which ends during the next search
}

func hostInLargeNetwork(t *testing.T, n *largeNetwork) (host, record.PublicKey) {
	h := newHost(t, n)
	h.own.Now, h.own.Holders = time.Now, &member{}
	h.Querier = fleet.NewQuerier(h.own, "test", "test", kv.New(t.Context(), kv.Options{Store: h.store, Self: h.own.Self, Now: time.Now}))
	web2, _ := h.store.InForce.KeyOf("web2")
	n.id = web2.String()
	return h, web2
}

func (n *largeNetwork) Peers() []*apiv1.Peer {
	return []*apiv1.Peer{{PeerId: n.id, Alias: "web2", Connected: n.idle.Load()}}
}

func (*largeNetwork) Sparse() bool                          { return true }
func (*largeNetwork) DialRest(context.Context)              {}
func (*largeNetwork) Hear(record.PublicKey)                 {}
func (*largeNetwork) Heard() map[record.PublicKey]time.Time { return nil }

func (n *largeNetwork) Undialled(context.Context) []record.PublicKey {
	if n.idle.Swap(false) || n.frozen {
		return nil
	}
	key, _ := record.ParsePublicKey(n.id)
	return []record.PublicKey{key}
}

func (n *largeNetwork) AskerSkew(record.PublicKey) (time.Duration, bool) { return -n.behind, true }

func (n *largeNetwork) Report(ctx context.Context, _ record.PublicKey) ([]byte, error) {
	if n.frozen {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return proto.Marshal(n.report)
}

func (n *largeNetwork) CatchUpWith(context.Context, record.PublicKey) error {
	if !n.caughtUp {
		return errors.New("behind")
	}
	return nil
}

// Follow answers only a question that waits for nothing, as a host does that is still at work.
func (*largeNetwork) Follow(ctx context.Context, _ record.PublicKey, of []progress.PathVersion, want progress.Stage) (progress.Progress, error) {
	if want != progress.StageNone {
		<-ctx.Done()
		return progress.Progress{}, errors.New("no answer in time")
	}
	return progress.Progress{Of: make([]progress.Reached, len(of))}, nil
}

func sameDigest(h host) string {
	digest := h.store.Stats().BlockDigest
	return hex.EncodeToString(digest[:])
}

func TestCatchUpWithAHostThatIsNotConnected(t *testing.T) {
	for name, c := range map[string]struct {
		digest         func(host) string
		caughtUp, done bool
	}{
		"the same blocks": {digest: sameDigest, done: true},
		"it has more":     {digest: func(host) string { return "other" }},
		"it has fewer":    {digest: func(host) string { return "other" }, caughtUp: true, done: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &largeNetwork{caughtUp: c.caughtUp}
			h, _ := hostInLargeNetwork(t, n)
			n.report = &apiv1.HostReport{BlockDigest: c.digest(h)}
			r, err := h.Wait(asAgent(t), connect.NewRequest(&apiv1.WaitRequest{CatchUp: "/"}))
			if err != nil || r.Msg.GetDone() != c.done {
				t.Errorf("%s: %v, %v", name, r, err)
			}
		})
	}
}

// Hosts drop replaced blocks at different times, so their numbers may differ.
func TestUnconnectedHostWithTheSameBlocksIsNotBehind(t *testing.T) {
	n := &largeNetwork{}
	h, _ := hostInLargeNetwork(t, n)
	for digest, want := range map[string]apiv1.HostState{sameDigest(h): apiv1.HostState_HOST_STATE_OK, "other": apiv1.HostState_HOST_STATE_BEHIND} {
		n.report = &apiv1.HostReport{Ready: true, Blocks: h.store.Stats().Blocks - 1, BlockDigest: digest}
		if got := h.AskHosts(t.Context(), time.Minute)[1]; got.GetState() != want {
			t.Errorf("with the digest %s: %v", digest, got)
		}
	}
}

func TestWaitConnectedKeepsAHostWhoseIdleConnectionEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &largeNetwork{}
		h, _ := hostInLargeNetwork(t, n)
		version, err := h.store.Write(t.Context(), []crdtstore.Op{{Path: "/p", Value: []byte("1")}})
		if err != nil {
			t.Fatal(err)
		}
		n.idle.Store(true)
		r, err := h.Wait(asAgent(t), connect.NewRequest(&apiv1.WaitRequest{Path: "/p", Version: version.String(), Connected: true}))
		if err != nil || r.Msg.GetDone() || !slices.Equal(r.Msg.GetLacking(), []string{"web2"}) {
			t.Fatalf("%v, %v", r, err)
		}
		if problem := r.Msg.GetHosts()[1].GetError(); problem != "" {
			t.Errorf("it was not asked where it stands: %s", problem)
		}
	})
}

func TestWaitConnectedAsksOnlyItsHostsForTheirSplay(t *testing.T) {
	for frozen, want := range map[bool]time.Duration{true: 0, false: time.Minute + 10*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			h, _ := hostInLargeNetwork(t, &largeNetwork{frozen: frozen, report: &apiv1.HostReport{SplayMs: time.Minute.Milliseconds()}})
			version, err := h.store.Write(t.Context(), []crdtstore.Op{{Path: "/p", Value: []byte("1")}})
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			request := &apiv1.WaitRequest{Path: "/p", Version: version.String(), Connected: true, Stage: apiv1.Stage_STAGE_TRIGGERED}
			_, err = h.Wait(asAgent(t), connect.NewRequest(request))
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("frozen is %t: the wait took %s, want %s: %v", frozen, took, want, err)
			}
		})
	}
}

func TestExpiredValueIsJudgedByTheClockOfAnUnconnectedAsker(t *testing.T) {
	for behind, confirmed := range map[time.Duration]bool{0: true, 2 * time.Hour: false} {
		h, asker := hostInLargeNetwork(t, &largeNetwork{behind: behind})
		version, err := h.store.Write(t.Context(), []crdtstore.Op{{Path: "/p", Delete: true, Expires: time.Now().Add(-time.Hour)}})
		if err != nil {
			t.Fatal(err)
		}
		got := h.own.Progress(asker, []progress.PathVersion{{Path: "/p", Version: version}}, progress.StageStored)
		if got.Done(progress.StageStored) != confirmed {
			t.Errorf("its clock is %s behind: %+v", behind, got)
		}
	}
}
