package alarm

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
)

// TestClockOff holds when an agent distrusts its own clock, and when it trusts it again.
func TestClockOff(t *testing.T) {
	const m = time.Minute
	for _, tc := range []struct {
		name  string
		was   bool
		skews []time.Duration
		want  bool
	}{
		{"nobody there", false, nil, false},
		{"nobody there who could say that it is over", true, nil, true},
		{"all near", false, []time.Duration{0, m, -m}, false},
		{"exactly at the limit", false, []time.Duration{5 * m, 5 * m, 5 * m}, false},
		{"behind all", false, []time.Duration{6 * m, 6 * m, 7 * m}, true},
		{"ahead of all", false, []time.Duration{-6 * m, -6 * m, -7 * m}, true},
		{"two of three", false, []time.Duration{6 * m, 0, 6 * m}, true},
		{"one of three is wrong itself", false, []time.Duration{6 * m, 0, 0}, false},
		{"half is not most", false, []time.Duration{6 * m, 6 * m, 0, 0}, false},
		{"one is too few", false, []time.Duration{6 * m}, false},
		{"two that agree", false, []time.Duration{6 * m, 6 * m}, true},
		{"two that differ", false, []time.Duration{6 * m, 60 * m}, false},
		{"two that agree, one of them near", false, []time.Duration{6 * m, 4 * m}, false},
		{"two are enough to go on", true, []time.Duration{6 * m, 60 * m}, true},
		{"one near is enough to end it", true, []time.Duration{m}, false},
		{"over", true, []time.Duration{0, 0, 0}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := clockOff(tc.was, tc.skews); got != tc.want {
				t.Errorf("got %v", got)
			}
		})
	}
}

// TestClockGuard holds that writes are refused exactly as long as the alarm is raised.
func TestClockGuard(t *testing.T) {
	skew, refused, ahead, fault := 0.0, "?", time.Duration(0), ""
	g := Clock{
		Peers: func() []*apiv1.Peer {
			ms := skew
			p := &apiv1.Peer{Connected: true, ClockSkewMs: &ms}
			return []*apiv1.Peer{p, p, p, {Connected: true}, {ClockSkewMs: &ms}}
		},
		Alarms: New(slog.New(slog.DiscardHandler)), Refuse: func(reason string) { refused = reason },
		Ahead: func() (time.Duration, string) { return ahead, fault },
	}
	for _, step := range []struct {
		skew float64
		want string
	}{{0, ""}, {-400_000, "6m40s ahead of the middle one of 3"}, {3_600_000, "1h0m0s behind"}, {1000, ""}} {
		skew = step.skew
		g.Look(time.Time{})
		list := g.Alarms.List()
		if (step.want == "") != (refused == "") || !strings.Contains(refused, step.want) || (len(list) == 1) != (step.want != "") {
			t.Errorf("skew %v: refused %q, alarms %v", skew, refused, list)
		}
		if len(list) == 1 && (list[0].Code != alarmcode.ClockOff || list[0].Hint == "") {
			t.Errorf("alarm %+v", list[0])
		}
	}
}

// TestClockGuardWithFewPeers holds what an agent makes of its time when nobody, or too few to blame a clock, are there.
func TestClockGuardWithFewPeers(t *testing.T) {
	const day = 24 * time.Hour
	for _, tc := range []struct {
		name    string
		ahead   time.Duration // of this host's clock
		fault   string        // why the store refuses writes
		skews   []time.Duration
		alarm   string // a part of it
		refuses bool
	}{
		{"alone", 0, "", nil, "", false},
		{"one near", 0, "", []time.Duration{time.Minute}, "", false},
		{"one far", 0, "", []time.Duration{-day}, "24h0m0s ahead of that of the only connected peer", false},
		{"two far that agree", 0, "", []time.Duration{day, day}, "24h0m0s behind", true},
		{"two far that differ", 0, "", []time.Duration{day, -day}, "writes continue", false},
		{"one far, one near", 0, "", []time.Duration{day, 0}, "", false},
		{"alone, and it wrote with a clock that was ahead", day, "it wrote ahead", nil, "it wrote ahead; writes are refused", false},
		{"a peer has the time of the clock", day, "", []time.Duration{-day, 0}, "which others agree with; writes are refused", true},
		{"a peer has agent time", day, "", []time.Duration{0}, "this host's clock is 24h0m0s behind", false},
		{"a clock that was set back a little", 9 * time.Minute, "", []time.Duration{0}, "", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var peers []*apiv1.Peer
			for _, s := range tc.skews {
				ms := float64(s) / float64(time.Millisecond)
				peers = append(peers, &apiv1.Peer{Connected: true, ClockSkewMs: &ms})
			}
			refused := "?"
			g := Clock{
				Peers: func() []*apiv1.Peer { return peers }, Alarms: New(slog.New(slog.DiscardHandler)),
				Ahead:  func() (time.Duration, string) { return tc.ahead, tc.fault },
				Refuse: func(reason string) { refused = reason },
			}
			g.Look(time.Time{})
			text := ""
			for _, a := range g.Alarms.List() {
				text += a.Message
			}
			if (tc.alarm == "") != (text == "") || !strings.Contains(text, tc.alarm) || (refused != "") != tc.refuses {
				t.Errorf("alarm %q, refused %q", text, refused)
			}
		})
	}
}

// TestClockDoubt: one peer with another time is enough, and only a peer that agrees ends the doubt.
func TestClockDoubt(t *testing.T) {
	var peers []*apiv1.Peer
	g := Clock{
		Peers: func() []*apiv1.Peer { return peers }, Alarms: New(slog.New(slog.DiscardHandler)),
		Ahead: func() (time.Duration, string) { return 0, "" }, Refuse: func(string) {},
	}
	far, near := []*apiv1.Peer{{Connected: true, ClockSkewMs: new(3_600_000.0)}}, []*apiv1.Peer{{Connected: true, ClockSkewMs: new(20.0)}}
	for i, step := range []struct {
		peers []*apiv1.Peer
		doubt bool
	}{{nil, false}, {far, true}, {nil, true}, {near, false}, {nil, false}} {
		peers = step.peers
		if got := g.Doubt(); (got != "") != step.doubt {
			t.Errorf("step %d: %q", i, got)
		}
	}
}

// TestClockOfARefusedHost: a new host has no connected peer, so it goes by the member that refuses its invitation, as long as that does.
func TestClockOfARefusedHost(t *testing.T) {
	var skew time.Duration
	g := Clock{
		Peers: func() []*apiv1.Peer { return nil }, Alarms: New(slog.New(slog.DiscardHandler)), Refuse: func(string) {},
		Ahead: func() (time.Duration, string) { return 0, "" }, RefuserSkew: func() time.Duration { return skew },
	}
	for _, step := range []struct {
		refusal string
		skew    time.Duration
		want    string
	}{{"no", -2 * time.Hour, "2h0m0s ahead of"}, {"no", time.Minute, ""}, {"no", time.Hour, "1h0m0s behind"}, {"", time.Hour, ""}} {
		skew = step.skew
		g.Alarms.Set(alarmcode.Invitation, step.refusal)
		g.Look(time.Time{})
		list := slices.DeleteFunc(g.Alarms.List(), func(a Alarm) bool { return a.Code != alarmcode.ClockOff })
		if (len(list) == 1) != (step.want != "") || len(list) == 1 && !strings.Contains(list[0].Message, step.want) {
			t.Errorf("%+v: alarms %v", step, list)
		}
	}
}
