package fleet_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/hostquestion"
	"syncagent/agent/kv"
	"syncagent/agent/rollout"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

const (
	oldDeletes = 600
	oneDelete  = "/site/b/300"
)

// pair is the network of web1, whose only peer is web2, and the mirrors of web2. Both have /site/b/index and many deletes.
type pair struct {
	fake.Network
	web1, web2 host
	files      *files
	older      bool // web2 does not know the question
	deletes    *apiv1.WaitRequest

	named, bytes atomic.Int64 // paths in questions by name; bytes of the other questions and their answers
}

// files mirrors all paths that do not end in 1.
type files struct {
	fake.NoMirrors
	left  string        // a deleted path that still has its file
	takes time.Duration // for each question
}

func (f *files) Ask([]progress.PathVersion) { time.Sleep(f.takes) }

func (f *files) Progress(p progress.PathVersion, _ record.Version, _ bool) fleet.MirrorProgress {
	switch {
	case p.Path == f.left:
		return fleet.MirrorProgress{Mirrored: true, Fault: holdup.Fault("mirror site: refused")}
	case strings.HasSuffix(p.Path, "1"):
		return fleet.MirrorProgress{}
	}
	return fleet.MirrorProgress{Mirrored: true, Stage: progress.StageTriggered}
}

func newPair(t *testing.T) *pair {
	n := &pair{files: &files{}, deletes: &apiv1.WaitRequest{Stage: apiv1.Stage_STAGE_TRIGGERED}}
	n.web1 = newHost(t, n)
	n.web2 = newHost(t, &fake.Network{})
	n.web2.own.Self, _ = n.web2.store.InForce.KeyOf("web2")
	n.web2.own.Mirrors = n.files
	if _, err := n.web1.store.Write(t.Context(), []crdtstore.Op{{Path: "/site/b/index"}}); err != nil {
		t.Fatal(err)
	}
	for i := range oldDeletes {
		version := record.Version{HLC: record.HLC(i + 2), Write: record.ID{byte(i)}}
		item := crdtstore.Item{Path: fmt.Sprintf("/site/%c/%03d", 'a'+i/200, i), Version: version, Deleted: true}
		n.web1.store.Events = append(n.web1.store.Events, crdtstore.Event{Type: crdtstore.EventDelete, Item: item})
		n.deletes.Paths = append(n.deletes.Paths, item.Path)
		n.deletes.Versions = append(n.deletes.Versions, version.String())
	}
	n.web2.store.Events = slices.Clone(n.web1.store.Events)
	return n
}

func (n *pair) setRights(t *testing.T, rules string) {
	file, err := acl.Parse(fmt.Appendf(nil, "syncagent-policy 1\nidentity web1 %s\nidentity web2 %s\n* peer\n%s\n", n.web1.own.Self, n.web2.own.Self, rules))
	if err != nil {
		t.Fatal(err)
	}
	n.web1.store.InForce = acl.CompileFile(record.NetworkID{}, file)
	n.web2.store.InForce = n.web1.store.InForce
}

// hideDelete makes web2 show the value before oneDelete, as a clock that is behind does.
func (n *pair) hideDelete() {
	old := crdtstore.Item{Path: oneDelete, Version: record.Version{HLC: 1}}
	n.web2.store.Events = append(n.web2.store.Events, crdtstore.Event{Type: crdtstore.EventPut, Item: old})
}

func (n *pair) Peers() []*apiv1.Peer {
	return []*apiv1.Peer{{PeerId: n.web2.own.Self.String(), Alias: "web2", Connected: true}}
}

func (n *pair) Report(context.Context, record.PublicKey) ([]byte, error) {
	return n.web2.own.Report(n.web1.own.Self), nil
}

func (n *pair) Ask(ctx context.Context, key record.PublicKey, q []byte) ([]byte, error) {
	if n.older {
		return n.Report(ctx, key)
	}
	answer := hostquestion.Handlers{Values: n.web2.own}.Answer(n.web1.own.Self, q)
	n.bytes.Add(int64(len(q) + len(answer)))
	return answer, nil
}

func (n *pair) Follow(_ context.Context, _ record.PublicKey, of []progress.PathVersion, want progress.Stage) (progress.Progress, error) {
	n.named.Add(int64(len(of)))
	return n.web2.own.Progress(n.web1.own.Self, of, want), nil
}

// hosts returns what `hosts PREFIX` shows of web2.
func (n *pair) hosts(ctx context.Context, prefix string, removals bool) (*apiv1.HostProgress, error) {
	r, err := n.web1.Rollout(ctx, connect.NewRequest(&apiv1.RolloutRequest{Path: prefix, Removals: removals}))
	if err != nil {
		return nil, err
	}
	return r.Msg.GetHosts()[1], nil
}

func TestOldDeletesAreConfirmedWithoutTheirNames(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*pair)
		byName  bool
	}{
		"healthy":         {prepare: func(*pair) {}},
		"slow":            {prepare: func(n *pair) { n.files.takes = 2100 * time.Millisecond }},
		"narrow rights":   {prepare: func(n *pair) { n.setRights(t, "web1 / rw\nweb2 /site/b read") }},
		"earlier release": {prepare: func(n *pair) { n.older = true }, byName: true},
	} {
		for _, left := range []string{"", oneDelete} {
			synctest.Test(t, func(t *testing.T) {
				n := newPair(t)
				n.files.left = left
				c.prepare(n)
				check := func(what string, done bool) {
					named, bytes := n.named.Swap(0), n.bytes.Swap(0)
					if done != (left == "") || (named > 3) != c.byName || bytes > oldDeletes {
						t.Errorf("%s, %q left, %s: done %t, %d names, %d bytes", name, left, what, done, named, bytes)
					}
				}
				for _, n.deletes.Unchanged = range []bool{false, true} {
					r, err := n.web1.Wait(asAgent(t), connect.NewRequest(n.deletes))
					if err != nil {
						t.Fatal(err)
					}
					check(fmt.Sprint("wait, unchanged ", n.deletes.GetUnchanged()), r.Msg.GetDone())
				}
				h, err := n.hosts(asAgent(t), "/site", true)
				if err != nil || h.GetPaths() != 1 || h.GetTriggered() != 1 || !strings.Contains(h.GetError(), left) {
					t.Errorf("%s: %v, %v", name, h, err)
				}
				check("hosts", h.GetError() == "")
			})
		}
	}
}

func TestHostsFindsADeleteThatIsNotShown(t *testing.T) {
	n := newPair(t)
	n.hideDelete()
	if h, err := n.hosts(asAgent(t), "/site", true); err != nil || !strings.Contains(h.GetError(), oneDelete) {
		t.Errorf("%v, %v", h, err)
	}
	if h, err := n.hosts(asAgent(t), "/site", false); err != nil || h.GetError() != "" {
		t.Errorf("as a rollout asks: %v, %v", h, err)
	}
}

func TestHostsExpectsNoRemovalOfWhatARolloutAddsAgain(t *testing.T) {
	n := newPair(t)
	n.files.left = oneDelete
	for _, step := range []struct {
		event crdtstore.EventType
		path  string
		done  bool
	}{
		{crdtstore.EventPut, rollout.DriverPath("/site"), false},
		{crdtstore.EventPut, rollout.FilePath("/site", "b/300"), true},
		{crdtstore.EventDelete, rollout.DriverPath("/site"), false},
	} {
		item := crdtstore.Item{Path: step.path, Version: record.Version{HLC: 2 * oldDeletes}}
		n.web1.store.Events = append(n.web1.store.Events, crdtstore.Event{Type: step.event, Item: item})
		if h, err := n.hosts(asAgent(t), "/site/b", true); err != nil || (h.GetError() == "") != step.done {
			t.Errorf("%+v: %v, %v", step, h, err)
		}
	}
}

func TestHostsOfAnEmptiedPrefix(t *testing.T) {
	n := newPair(t)
	for left, want := range map[string]api.Code{"/site/a/000": api.CodeReplicas, oneDelete: api.CodeNotFound} {
		n.files.left = left
		if _, err := n.hosts(asAgent(t), "/site/a", true); err == nil || kv.ErrorOf(err).Code != want {
			t.Errorf("%s left: %v, want %s", left, err, want)
		}
	}
}

func TestG7_HostsNamesNoRemovalThatTheCallerMayNotRead(t *testing.T) {
	n := newPair(t)
	n.files.left = "/site/a/000"
	narrow := access.WithCaller(t.Context(), &access.Caller{Name: "narrow", Mark: "m", Rights: fake.OnlyBelow{Read: []string{"/site/b"}}})
	if h, err := n.hosts(narrow, "/site", true); err != nil || h.GetError() != "" {
		t.Errorf("%v, %v", h, err)
	}
}

func TestG7_AnswerAboutDeletesIgnoresWhatTheAskerMayNotRead(t *testing.T) {
	n := newPair(t)
	n.setRights(t, "web2 / rw\nweb1 /site/a read\nweb1 /site/c read")
	ask := func(first, last string) string {
		answer, _ := proto.Marshal(n.web2.own.AnswerDeletes(n.web1.own.Self, &apiv1.DeletesQuestion{First: first, Last: last}))
		return string(answer)
	}
	before := ask("/site/a/0", "/site/c/9")
	n.hideDelete()
	if after := ask("/site/a/0", "/site/c/9"); after != before || after == "" {
		t.Errorf("%x, then %x", before, after)
	}
	for first, last := range map[string]string{"/site/b/0": "/site/b/9", "": "", "/site/c/9": "/site/a/0"} {
		if got := ask(first, last); got != "" {
			t.Errorf("%q to %q: %x", first, last, got)
		}
	}
}
