package fleet_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/acl"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/sys/pause"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/record"
)

// TestWait holds what is refused, and what is said when not all have a write in time.
func TestWait(t *testing.T) {
	s := newHost(t, &fake.SampleNetwork{})
	version := record.Version{HLC: 1}.String()
	wait := func(r *apiv1.WaitRequest) (*apiv1.WaitResponse, error) {
		answer, err := s.Wait(asAgent(t), connect.NewRequest(r))
		if err != nil {
			return nil, err
		}
		return answer.Msg, nil
	}
	for want, r := range map[api.Code][]*apiv1.WaitRequest{
		api.CodeBadPath:      {{Path: "x", Version: version}},
		api.CodeDenied:       {{Path: "/.sys/x", Version: version}},
		api.CodePrecondition: {{Path: "/p", Version: version, Agents: 5}},
		api.CodeBadRequest: {
			{Path: "/p"}, {Path: "/p", Version: "1"}, {Path: "/p", Version: version, Agents: -1},
			{Path: "/p", Version: version, Timeout: durationpb.New(time.Hour)}, {Path: "/p", Version: version, Timeout: durationpb.New(-1)},
		},
	} {
		for _, r := range r {
			if _, err := wait(r); err == nil || kv.ErrorOf(err).Code != want {
				t.Errorf("%v: %v, want %s", r, err, want)
			}
		}
	}
	if got, err := wait(&apiv1.WaitRequest{Path: "/p", Version: version, Agents: 1}); err != nil || !got.GetDone() || !slices.Equal(got.GetStored(), []string{"test"}) {
		t.Errorf("this agent alone: %v, %v", got, err)
	}
	for name, want := range map[string]string{"all": "db1 db2 web2", "connected": "db1 web2"} {
		got, err := wait(&apiv1.WaitRequest{Path: "/p", Version: version, Timeout: durationpb.New(50 * time.Millisecond), Connected: name == "connected"})
		if err != nil || got.GetDone() || strings.Join(got.GetLacking(), " ") != want {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

// leavingNetwork has members that are gone as soon as one of them is asked.
type leavingNetwork struct {
	fake.SampleNetwork
	left   atomic.Bool
	answer progress.Progress // that each gives before
}

func (n *leavingNetwork) Peers() []*apiv1.Peer {
	if n.left.Load() {
		return nil
	}
	return n.SampleNetwork.Peers()
}

func (n *leavingNetwork) Follow(ctx context.Context, _ record.PublicKey, _ []progress.PathVersion, _ progress.Stage) (progress.Progress, error) {
	n.left.Store(true)
	<-ctx.Done()
	return n.answer, ctx.Err()
}

func TestWaitForConnectedHostsGoesOnWithoutThoseThatLeave(t *testing.T) {
	s := newHost(t, &leavingNetwork{})
	r := &apiv1.WaitRequest{Path: "/p", Version: record.Version{HLC: 1}.String(), Timeout: durationpb.New(50 * time.Millisecond), Connected: true}
	answer, err := s.Wait(asAgent(t), connect.NewRequest(r))
	if err != nil || !answer.Msg.GetDone() || strings.Join(answer.Msg.GetUnreached(), " ") != "db1 db2 web2" {
		t.Errorf("%v, %v", answer, err)
	}
}

func TestWaitForConnectedHostsKeepsThoseThatHaveAnswered(t *testing.T) {
	for stage, done := range map[progress.Stage]bool{progress.StageNone: false, progress.StageStored: true} {
		synctest.Test(t, func(t *testing.T) {
			s := newHost(t, &leavingNetwork{answer: progress.Progress{Of: []progress.Reached{{Stage: stage}}}})
			answer, err := s.Wait(asAgent(t), connect.NewRequest(&apiv1.WaitRequest{Path: "/p", Version: record.Version{HLC: 1}.String(), Connected: true}))
			if err != nil || answer.Msg.GetDone() != done || !slices.Equal(answer.Msg.GetUnreached(), []string{"db2"}) {
				t.Errorf("stage %d: %v, %v", stage, answer, err)
			}
		})
	}
}

// laggingNetwork has members that lack the newest policy until a time.
type laggingNetwork struct {
	fake.SampleNetwork
	until time.Time
}

func (n *laggingNetwork) Follow(context.Context, record.PublicKey, []progress.PathVersion, progress.Stage) (progress.Progress, error) {
	if time.Now().Before(n.until) {
		return progress.Progress{Of: []progress.Reached{{}}, Fault: holdup.Reason{Kind: holdup.Unreadable}}, nil
	}
	return progress.Progress{Of: []progress.Reached{{Stage: progress.StageStored}}}, nil
}

func TestWaitGivesAHostTimeToGetTheNewestPolicy(t *testing.T) {
	for lag, done := range map[time.Duration]bool{3 * time.Second: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			s := newHost(t, &laggingNetwork{until: time.Now().Add(lag)})
			answer, err := s.Wait(asAgent(t), connect.NewRequest(&apiv1.WaitRequest{Path: "/p", Version: record.Version{HLC: 1}.String()}))
			if err != nil || answer.Msg.GetDone() != done {
				t.Fatalf("a policy that is %v late: %v, %v", lag, answer, err)
			}
			if why := answer.Msg.GetHosts()[1].GetError(); !done && !strings.Contains(why, "its policy") {
				t.Errorf("the reason is %q, want the policy", why)
			}
		})
	}
}

func TestG7_NarrowCallerLearnsOnlyWhichHostHoldsAChangeBack(t *testing.T) {
	for fault, want := range map[holdup.Reason]string{
		{Kind: holdup.WaitStopped, Held: true, Mirror: "hush", Host: "db1", Cause: "/hush/key", Step: 1, Path: "/hush/key"}: "held back by db1;",
		{Kind: holdup.WaitStopped, Held: true, Mirror: "hush", Host: "hush"}:                                                "a mirror or a trigger there fails;",
		{Kind: holdup.WaitOther, Held: true, Mirror: "hush", Cause: "/hush/key"}:                                            "a mirror or a trigger there fails;",
		{Kind: holdup.Paused, Mirror: "hush"}:                                                                               "a mirror there: it is paused",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newHost(t, &leavingNetwork{answer: progress.Progress{Fault: fault}})
			narrow := access.WithCaller(t.Context(), &access.Caller{Name: "ci", Rights: fake.OnlyBelow{Write: []string{"/p"}}})
			answer, err := s.Wait(narrow, connect.NewRequest(&apiv1.WaitRequest{Path: "/p", Version: record.Version{HLC: 1}.String()}))
			if err != nil {
				t.Fatal(err)
			}
			if got := answer.Msg.GetHosts()[1]; !strings.HasPrefix(got.GetError(), want) || strings.Contains(got.String(), "hush") {
				t.Errorf("%q, want %q", got, want)
			}
		})
	}
}

// tellingNetwork has members that show a version, and a fault that names a path of their own.
type tellingNetwork struct {
	fake.SampleNetwork
	shown record.Version
}

func (n *tellingNetwork) Follow(_ context.Context, _ record.PublicKey, placed []progress.PathVersion, _ progress.Stage) (progress.Progress, error) {
	p := progress.Progress{Of: make([]progress.Reached, len(placed)), Fault: holdup.Fault("mirror hush: /srv/hush/key is no file")}
	for i := range p.Of {
		p.Of[i] = progress.Reached{Stage: progress.StageStored, Shown: n.shown}
	}
	return p, nil
}

// Who waits for what it wrote and may not read learns no version that is shown there, and no caller that is narrowed
// learns of paths of other hosts' mirrors.
func TestG7_WaitAndRolloutTellACallerNoMoreThanItMayRead(t *testing.T) {
	shown := record.Version{HLC: 77}
	s := newHost(t, &tellingNetwork{shown: shown})
	for _, path := range []string{"/drop/box", "/certs/key"} {
		if _, err := s.store.Write(t.Context(), []crdtstore.Op{{Path: path, Value: []byte("v")}}); err != nil {
			t.Fatal(err)
		}
	}
	narrow := access.WithCaller(t.Context(), &access.Caller{Name: "narrow", Mark: "m", Rights: fake.OnlyBelow{Read: []string{"/certs"}, Write: []string{"/drop"}}})
	wait := func(ctx context.Context, path string) *apiv1.HostProgress {
		r, err := s.Wait(ctx, connect.NewRequest(&apiv1.WaitRequest{Path: path, Version: record.Version{HLC: 1}.String(), Stage: apiv1.Stage_STAGE_MIRRORED}))
		if err != nil || len(r.Msg.GetHosts()) < 2 {
			t.Fatal(r, err)
		}
		return r.Msg.GetHosts()[1]
	}
	rollout := func(ctx context.Context, path string) *apiv1.HostProgress {
		r, err := s.Rollout(ctx, connect.NewRequest(&apiv1.RolloutRequest{Path: path}))
		if err != nil || len(r.Msg.GetHosts()) < 2 {
			t.Fatal(r, err)
		}
		return r.Msg.GetHosts()[1]
	}
	for name, test := range map[string]struct {
		got           *apiv1.HostProgress
		version, full bool
	}{
		"wait, written only":      {wait(narrow, "/drop/box"), false, false},
		"wait, read":              {wait(asAgent(t), "/drop/box"), true, true},
		"rollout, read":           {rollout(narrow, "/certs"), true, false},
		"rollout, of who may all": {rollout(asAgent(t), "/certs"), true, true},
	} {
		if (test.got.GetVersion() == shown.String()) != test.version || test.got.GetVersion() != "" != test.version {
			t.Errorf("%s: version %q", name, test.got.GetVersion())
		}
		if test.got.GetError() == "" || strings.Contains(test.got.GetError(), "hush") != test.full {
			t.Errorf("%s: fault %q", name, test.got.GetError())
		}
	}
}

// busyNetwork has members that have stored everything and mirror nothing. Like real ones, they hold a question open.
type busyNetwork struct{ fake.SampleNetwork }

func (*busyNetwork) Follow(ctx context.Context, _ record.PublicKey, placed []progress.PathVersion, want progress.Stage) (progress.Progress, error) {
	if want > progress.StageStored {
		<-ctx.Done()
	}
	return progress.Progress{Of: slices.Repeat([]progress.Reached{{Stage: progress.StageStored}}, len(placed))}, ctx.Err()
}

func TestWaitThatTimesOutReportsAllPathsOfBusyHosts(t *testing.T) {
	s := newHost(t, &busyNetwork{})
	r := &apiv1.WaitRequest{
		Paths: slices.Repeat([]string{"/p"}, 2*fleet.QuestionPaths), Version: record.Version{HLC: 1}.WriteString(), Stage: apiv1.Stage_STAGE_MIRRORED,
		Timeout: durationpb.New(time.Millisecond), Connected: true,
	}
	answer, err := s.Wait(asAgent(t), connect.NewRequest(r))
	if err != nil || answer.Msg.GetDone() || len(answer.Msg.GetHosts()) != 3 {
		t.Fatalf("%v, %v", answer, err)
	}
	for _, h := range answer.Msg.GetHosts() {
		if h.GetError() != "" || h.GetStored() != h.GetPaths() {
			t.Errorf("%v", h)
		}
	}
}

// web1 writes two paths: web2 may read one, and db1 and db2 the other.
func TestG1_WaitCountsCopiesOfEachPath(t *testing.T) {
	for name, c := range map[string]struct {
		agents  int32
		prepare func(ctx context.Context, db1 *member)
		done    bool
	}{
		"each path has a reader":       {2, func(context.Context, *member) {}, true},
		"one path has none":            {2, func(_ context.Context, m *member) { m.away = true }, false},
		"its reader lacks the value":   {2, func(_ context.Context, m *member) { m.copies = nil }, false},
		"its reader has left":          {2, func(ctx context.Context, m *member) { _, _ = m.leave(ctx, true) }, false},
		"more than may read each path": {3, func(context.Context, *member) {}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t)
				text := "syncagent-policy 1\n* peer\nweb1 / write\nweb2 /web read\ndb1 /db read\ndb2 /db read\n"
				for name, m := range n.all {
					text += "identity " + name + " " + m.own.Self.String() + "\n"
				}
				file, err := acl.Parse([]byte(text))
				if err != nil {
					t.Fatal(err)
				}
				for _, m := range n.all {
					m.store.InForce, m.copies = acl.CompileFile(record.NetworkID{}, file), values(1, nil)
				}
				n.all["db2"].away = true
				c.prepare(t.Context(), n.all["db1"])
				r := &apiv1.WaitRequest{Paths: []string{"/web/conf", "/db/password"}, Version: record.Version{HLC: 1}.WriteString(), Agents: c.agents}
				answer, err := n.all["web1"].Wait(asAgent(t), connect.NewRequest(r))
				if c.agents == 3 {
					if api.CodeOf(err) != api.CodePrecondition || !strings.Contains(err.Error(), "/web/conf") {
						t.Errorf("%v", err)
					}
				} else if err != nil || answer.Msg.GetDone() != c.done {
					t.Errorf("%v, %v", answer, err)
				}
			})
		})
	}
}

// lacksSecond is a network whose members have every path but /second.
type lacksSecond struct{ fake.SampleNetwork }

func (*lacksSecond) Follow(_ context.Context, _ record.PublicKey, placed []progress.PathVersion, _ progress.Stage) (p progress.Progress, _ error) {
	for _, one := range placed {
		p.Of = append(p.Of, progress.Reached{Stage: progress.StageStored})
		if one.Path == "/second" {
			p.Of[len(p.Of)-1].Stage = progress.StageNone
		}
	}
	return p, nil
}

func TestWaitAsksForEachPathOfDifferentWrites(t *testing.T) {
	s := newHost(t, &lacksSecond{})
	versions := []string{record.Version{HLC: 1, Write: record.ID{1}}.String(), record.Version{HLC: 2, Write: record.ID{2}}.String()}
	for second, done := range map[string]bool{"/other": true, "/second": false} {
		r := &apiv1.WaitRequest{Paths: []string{"/first", second}, Versions: versions, Connected: true}
		if answer, err := s.Wait(asAgent(t), connect.NewRequest(r)); err != nil || answer.Msg.GetDone() != done {
			t.Errorf("%s: %v, %v", second, answer, err)
		}
	}
	if _, err := s.Wait(asAgent(t), connect.NewRequest(&apiv1.WaitRequest{Path: "/first", Versions: versions})); api.CodeOf(err) != api.CodeBadRequest {
		t.Errorf("more versions than paths: %v", err)
	}
}

// repairedNetwork has a canary, db1, that has stopped the other members until a time. Each hears of its end a second after the one before.
type repairedNetwork struct {
	fake.SampleNetwork
	canary progress.Progress
	until  time.Time
}

func (n *repairedNetwork) Follow(ctx context.Context, host record.PublicKey, _ []progress.PathVersion, _ progress.Stage) (progress.Progress, error) {
	i := slices.IndexFunc(n.Peers(), func(p *apiv1.Peer) bool { return p.GetPeerId() == host.String() })
	if fleet.PeerName(n.Peers()[i]) == "db1" {
		return n.canary, nil
	}
	if time.Now().Before(n.until.Add(time.Duration(i) * time.Second)) {
		return progress.Progress{Of: []progress.Reached{{Stage: progress.StageStored}}, Fault: holdup.Reason{
			Kind: holdup.WaitStopped, Held: true, Mirror: "tls", Host: "db1", Cause: "the probe failed",
		}}, nil
	}
	pause.For(ctx, 20*time.Second) // its own probe
	return progress.Progress{Of: []progress.Reached{{Stage: progress.StageTriggered}}}, ctx.Err()
}

func TestWaitOutlastsTheStopOfAHostThatHasPassed(t *testing.T) {
	passed := progress.Progress{Of: []progress.Reached{{Stage: progress.StageTriggered}}}
	failed := progress.Progress{Of: []progress.Reached{{Stage: progress.StageStored}}, Fault: holdup.Fault("mirror tls: the probe failed")}
	for name, c := range map[string]struct {
		canary      progress.Progress
		stop, limit time.Duration
		done        bool
	}{
		"the stop ends":    {passed, 3 * time.Second, time.Minute, true},
		"the stop lasts":   {passed, time.Hour, 15 * time.Second, false},
		"the canary fails": {failed, time.Hour, time.Second / 10, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := newHost(t, &repairedNetwork{canary: c.canary, until: began.Add(c.stop)})
			r := &apiv1.WaitRequest{Path: "/p", Version: record.Version{HLC: 1}.String(), Stage: apiv1.Stage_STAGE_TRIGGERED, Timeout: durationpb.New(5 * time.Minute)}
			answer, err := s.Wait(asAgent(t), connect.NewRequest(r))
			if took := time.Since(began); err != nil || answer.Msg.GetDone() != c.done || took > c.limit {
				t.Errorf("%s: after %v: %v, %v", name, took, answer, err)
			}
		})
	}
}
