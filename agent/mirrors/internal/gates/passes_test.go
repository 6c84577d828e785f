package gates

import (
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// handedOn is a pass before it is signed and sent to a gate.
type handedOn struct {
	question *apiv1.ChangeQuestion
	follower *apiv1.WaveFollower
	answer   *apiv1.WaveAnswer
	signer   *waveNetwork
	host     record.PublicKey // that the pass names
	member   bool
	age      time.Duration
	forge    func(*apiv1.WavePass)
}

func TestG14_OnlyARecentPassOfAMemberForTheSameQuestionCounts(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*handedOn){
		"":                     func(*handedOn) {},
		"another version":      func(h *handedOn) { h.question.Change[0].Version = at(19).String() },
		"another path":         func(h *handedOn) { h.question.Change[0].Path = "/app/other" },
		"other old files":      func(h *handedOn) { h.question.Change[0].Had = at(1).String() },
		"other tests":          func(h *handedOn) { h.question.Tests = state.TestsMirror },
		"another template":     func(h *handedOn) { h.question.Template = "other" },
		"other steps":          func(h *handedOn) { h.question.Waves = []string{"2", "all"} },
		"a shorter hold":       func(h *handedOn) { h.follower.HoldMs = 1 },
		"within the hold":      func(h *handedOn) { h.answer.ForMs-- },
		"a part of the change": func(h *handedOn) { h.answer.Partial = true },
		"a refusal":            func(h *handedOn) { h.answer.Kind = apiv1.WaveAnswer_KIND_REFUSED },
		"another network":      func(h *handedOn) { h.signer.Network[0]++ },
		"another key":          func(h *handedOn) { h.signer.Key = mirrortest.Key("other") },
		"no member":            func(h *handedOn) { h.member = false },
		"no reader": func(h *handedOn) {
			h.signer.Key, h.host = mirrortest.Key("other"), record.KeyOf(mirrortest.Key("other"))
		},
		"too old":        func(h *handedOn) { h.age = passLife + time.Second },
		"another time":   func(h *handedOn) { h.forge = func(p *apiv1.WavePass) { p.Signatures[0].AtMs++ } },
		"another census": func(h *handedOn) { h.forge = func(p *apiv1.WavePass) { p.Signatures[0].Hosts = 1 } },
		"no signature":   func(h *handedOn) { h.forge = func(p *apiv1.WavePass) { p.Signatures = nil } },
		"a short key":    func(h *handedOn) { h.forge = func(p *apiv1.WavePass) { p.Host = p.Host[1:] } },
	}
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		store := staging.New(mirrortest.LoneStore(t), record.PublicKey{1}, func() bool { return true }, staging.OpenTaken(dir))
		g := New(Options{Store: store, Log: quiet()}, filepath.Join(dir, "waves.json")).NewGate("/d", state.WaveSettings{Steps: wave.Steps{"1", "all"}, Tests: state.TestsMirror | state.TestsCheck})
		g.turn = wave.NewTurn(g.Steps, g.HoldTime(), wave.ID{1})
		g.turn.Members(make([]wave.ID, 70))
		change, key := []mirror.Planned{{Path: "/app/site", Version: at(20), Had: at(2)}}, record.KeyOf(mirrortest.Key("alone"))
		for name, spoil := range cases {
			h := handedOn{question: g.pageQuestion(change), follower: g.follower(change), host: key, member: true, forge: func(*apiv1.WavePass) {}}
			h.answer, h.signer = messageOf(wave.Answer{Kind: wave.Healthy, For: g.HoldTime(), Hosts: 70}), &waveNetwork{Store: store, Key: mirrortest.Key("alone")}
			spoil(&h)
			signature := h.signer.sign(h.answer, digestOfQuestion(h.question, h.follower.GetHoldMs()), h.follower)
			p := &apiv1.WavePass{Host: h.host[:], Signatures: []*apiv1.WaveSignature{signature}}
			h.forge(p)
			time.Sleep(h.age)
			g.asked.passes = passes{}
			hosts := map[wave.ID]p2p.PeerStatus{g.place(h.host): {Peer: h.host, Member: h.member}}
			g.addPasses(map[wave.ID]reply{{2}: {news: &apiv1.WaveNews{Passes: []*apiv1.WavePass{p}}}}, hosts, change)
			if counts := len(g.asked.passes) > 0; counts != (name == "") {
				t.Errorf("%q: the pass counts: %t", name, counts)
			}
			time.Sleep(passLife + time.Second)
			g.setPasses(change)
			if len(g.asked.passes) > 0 {
				t.Errorf("%q: the pass does not expire", name)
			}
		}
	})
}

func TestG14_NewsGoOnlyToAReaderOfTheWholeChange(t *testing.T) {
	t.Parallel()
	a := newAsked(t)
	v := wave.Verdict{Held: true, Who: wave.ID{1}, Why: holdup.Reason{Kind: holdup.WaitStopped, Cause: "no"}, Step: 1, Obstacle: wave.Blocker{Host: wave.ID{1}, Refused: true, Path: "/p/old", Exposed: true}}
	a.gate.news = news{topic: a.gate.topic(a.change), change: a.change, at: time.Now(), verdict: v, roll: []uint64{1, 2}}
	follower, all := &apiv1.WaveFollower{Topic: a.gate.topic(a.change)}, func(string) bool { return true }
	got := newsFrom(newsFor(follower, a.states(), all).message(follower), a.change)
	got.Verdict.Obstacle.Silent = 0
	if *got.Verdict != v || !slices.Equal(got.Roll, a.gate.news.roll) {
		t.Errorf("a reader gets %+v and the roll %v", *got.Verdict, got.Roll)
	}
	if m := newsFor(follower, a.states(), func(path string) bool { return path == "/p/new" }); m != nil {
		t.Errorf("a reader of a part gets %v", m)
	}
	other := proto.CloneOf(follower)
	other.Topic = a.gate.topic(a.change[:1])
	if m := newsFor(other, a.states(), all); m != nil {
		t.Errorf("a host with another change gets %v", m)
	}
}
