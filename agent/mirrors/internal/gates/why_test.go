package gates

import (
	"testing"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func TestG7_ExplanationHasOutputOnlyForReadersOfTheWholeMirror(t *testing.T) {
	for _, c := range []struct {
		reads, want string
		shares      bool
	}{
		{"/app", "secret", true},
		{"/app/open", "", true},
		{"/", "", false},
	} {
		refuser := gatedState{
			Status: &apiv1.Mirror{Prefix: "/app", Mode: "pull", State: string(mirror.StateIncomplete), LastOutput: "secret"},
			Last:   progress.Verdict{Result: progress.ResultRefused},
			gate:   &gateState{ShareOutput: c.shares, aside: &gateState{}},
		}
		got := explain([]gatedState{refuser}, []string{"/app/open/a"}, func(path string) bool { return record.Covers(c.reads, path) }).GetActivity()
		if got.GetOutput() != c.want || got.GetOutputWithheld() != (c.want == "") {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestG7_FollowerSharesOnlyTheOutputOfItsServiceWithItsReaders(t *testing.T) {
	follower := gatedState{
		Status:       &apiv1.Mirror{Prefix: api.ServicesPrefix, Mode: "pull", State: string(mirror.StateIncomplete), LastOutput: "of all services"},
		SharedOutput: "of the app", SharedScope: "/app",
		Last: progress.Verdict{Result: progress.ResultRefused}, gate: &gateState{aside: &gateState{}},
	}
	for reads, want := range map[string]string{"/app": "of the app/app", "/other": ""} {
		mayRead := func(path string) bool { return record.AnyCovers([]string{reads, api.ServicesPrefix}, path) }
		got := explain([]gatedState{follower}, []string{api.ServicesPrefix + "/hosts"}, mayRead).GetActivity()
		if got.GetOutput()+got.GetScope() != want {
			t.Errorf("a reader of %s gets %v", reads, got)
		}
	}
}

func TestG7_ReasonDoesNotQuoteTheCommandOfAnotherHost(t *testing.T) {
	stop := holdup.ParseWaitV010("web2 stopped it: the check refused it (step 1 of 2, /app/a): secret")
	stopped := decision{Held: true, Why: stop}
	held := gatedState{
		Status: &apiv1.Mirror{Prefix: "/app", Mode: "pull", State: string(mirror.StateSyncing)},
		gate:   &gateState{last: stopped, queued: map[string]record.Version{"/app/a": {HLC: 1}}, aside: &gateState{}},
	}
	got := explain([]gatedState{held}, []string{"/app/a"}, func(string) bool { return true }).GetReason()
	if want := (holdup.Reason{Kind: holdup.WaitStopped, Host: "web2", Cause: "the check refused it"}); reasons.Of(got) != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestMirrorChecksOnlyOnceItsTurnHasCome(t *testing.T) {
	for taken, want := range map[bool]apiv1.MirrorActivity_Doing{false: apiv1.MirrorActivity_DOING_UNSPECIFIED, true: apiv1.MirrorActivity_DOING_CHECKING} {
		s := gatedState{
			Status: &apiv1.Mirror{State: string(mirror.StateSyncing)},
			gate:   &gateState{Tests: state.TestsCheck, last: decision{Turn: mirror.Turn{Take: taken}}},
		}
		if got := s.doing(); got != want {
			t.Errorf("taken: %v: %v, want %v", taken, got, want)
		}
	}
}

func TestFollowerProbesWhileOneOfItsServicesDoes(t *testing.T) {
	busy := func(prefix string) gatedState {
		return gatedState{Status: &apiv1.Mirror{Prefix: prefix, State: string(mirror.StateOK)}, Triggers: []*apiv1.Trigger{{Pending: true}}}
	}
	probing := gatedState{Status: &apiv1.Mirror{Prefix: "/app", State: string(mirror.StateOK), Probing: true}}
	all := []gatedState{busy(api.ServicesPrefix), busy("/other"), probing}
	for prefix, want := range map[string]apiv1.MirrorActivity_Doing{
		api.ServicesPrefix: apiv1.MirrorActivity_DOING_PROBING,
		"/other":           apiv1.MirrorActivity_DOING_RELOADING,
	} {
		if got := explain(all, []string{prefix + "/a"}, func(string) bool { return true }).GetActivity().GetDoing(); got != want {
			t.Errorf("%s: %v, want %v", prefix, got, want)
		}
	}
}
