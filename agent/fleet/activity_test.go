package fleet

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

type prefixRights struct{ reads, writes string }

func (r prefixRights) MayRead(_ *acl.Policy, path string) bool  { return record.Covers(r.reads, path) }
func (r prefixRights) MayWrite(_ *acl.Policy, path string) bool { return record.Covers(r.writes, path) }

func TestG7_SharedOutputIsForWritersThatReadTheWholeMirror(t *testing.T) {
	for _, c := range []struct {
		scope, reads, writes string
		sees                 bool
	}{
		{"/app", "/", "/other", true},
		{"/app", "/app", "/app/sites", true},
		{"/app", "/app", "/other", false},
		{"/app", "/app/sites", "/app/sites", false},
		{"/", "/app", "/app", false},
	} {
		h := hostProgress{placed: []progress.PathVersion{{Path: "/app/sites/a"}}, activity: &apiv1.MirrorActivity{Output: "secret", Scope: c.scope}}
		_, got := h.explanation(&access.Caller{Rights: prefixRights{c.reads, c.writes}}, nil)
		if sees := got.GetOutput() != ""; sees != c.sees || got.GetOutputWithheld() == sees {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// countedMirrors counts the questions why a host waits.
type countedMirrors struct {
	Mirrors
	asked *atomic.Int64
}

func (m countedMirrors) AskActivity(context.Context, record.PublicKey, []progress.PathVersion) (holdup.Reason, *apiv1.MirrorActivity) {
	m.asked.Add(1)
	return holdup.Reason{Kind: holdup.WaitJustCome}, nil
}

// anyPeers can be embedded, unlike Peers, which has a method of its own name.
type anyPeers = Peers

type usualPatience struct{ anyPeers }

func (usualPatience) WithPatience(ctx context.Context, _ record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, usual)
}

func TestWaitAsksFewHostsOfALargeFleet(t *testing.T) {
	var asked atomic.Int64
	q := &Querier{own: Responder{Mirrors: countedMirrors{asked: &asked}, Peers: usualPatience{}}}
	fleetAt := func(stage progress.Stage, fault holdup.Reason) (hosts []*hostProgress) {
		for range 3 * maxExplained {
			last := progress.Progress{Of: []progress.Reached{{Stage: stage}}, Fault: fault}
			hosts = append(hosts, &hostProgress{placed: []progress.PathVersion{{Path: "/a"}}, last: last})
		}
		return hosts
	}

	done := fleetAt(progress.StageTriggered, holdup.Reason{})
	q.askActivity(t.Context(), done, progress.StageTriggered, true)
	q.askActivity(t.Context(), done[:3], progress.StageTriggered, true)
	if n := asked.Swap(0); n != maxExplained+3 {
		t.Errorf("%d questions after a success, want a part of the large fleet, and the 3 of the small one", n)
	}

	canary := fleetAt(progress.StageStored, holdup.Fault("the check refused it"))[:1]
	held := fleetAt(progress.StageStored, holdup.Reason{Kind: holdup.WaitStopped, Held: true, Host: "web1"})
	q.askActivity(t.Context(), slices.Concat(held, canary), progress.StageTriggered, false)
	if n := asked.Load(); n != maxExplained || canary[0].waiting.IsZero() {
		t.Errorf("%d questions after a failure, and the canary has said %q", n, canary[0].waiting)
	}
}
