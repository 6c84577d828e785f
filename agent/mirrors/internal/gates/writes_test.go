package gates

import (
	"testing"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/sync/wave"
)

// The host before this one has refused the site a moment ago, and so takes no part in the waves of the key.
func TestG14_FirstTurnOfAKeyWaitsForOneMoreLookAtItsSite(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]wave.Verdict{"stopped": {Step: 1, Held: true}, "still waits": {Step: 1}} {
		a := newAsked(t)
		host, settings := &Host{memory: a.memory, claims: a.gate.claims}, state.WaveSettings{Steps: a.gate.Steps}
		key, site := host.NewGate("/key", settings), host.NewGate("/site", settings)
		takesKey := func() bool {
			return key.withOtherGates(decision{Take: true}, wave.Verdict{Take: true, Step: 1}, a.change).Take
		}
		site.withOtherGates(decision{at: a.now}, wave.Verdict{Step: 1}, a.change)
		if takesKey() {
			t.Errorf("%s: the key goes live by what the site's gate knew before its turn", name)
		}
		site.withOtherGates(decision{at: time.Now().Add(time.Second), Why: holdup.Fault(name)}, next, a.change)
		if takesKey() == next.Held {
			t.Errorf("%s: after the next look the key goes live: %t", name, next.Held)
		}
	}
}

// No other host has the key, so this one is its first. It must not have the key if the site is refused a moment later.
func TestG14_FirstTurnOfAKeyWaitsForTheVerdictOnItsSite(t *testing.T) {
	t.Parallel()
	a := newAsked(t)
	host, settings := &Host{memory: a.memory, claims: a.gate.claims}, state.WaveSettings{Steps: a.gate.Steps}
	key, site := host.NewGate("/key", settings), host.NewGate("/site", settings)
	for _, why := range []holdup.ReasonKind{holdup.WaitTrying, holdup.WaitSoaking} {
		site.withOtherGates(decision{at: time.Now().Add(time.Minute)}, wave.Verdict{Step: 1, Why: holdup.Reason{Kind: why}}, a.change)
		goes := key.withOtherGates(decision{Take: true}, wave.Verdict{Take: true, Step: 1}, a.change).Take
		if goes == (why == holdup.WaitTrying) {
			t.Errorf("the site waits with the reason %q, and the key goes live: %t", why, goes)
		}
	}
}

func TestG14_TurnForAnEarlierWriteSparesNoLook(t *testing.T) {
	t.Parallel()
	a := newAsked(t)
	host, settings := &Host{memory: a.memory, claims: a.gate.claims}, state.WaveSettings{Steps: a.gate.Steps}
	key, site := host.NewGate("/key", settings), host.NewGate("/site", settings)
	key.turn, key.turnSince = &wave.Turn{}, a.now.Add(-time.Hour)
	key.begin("next", a.change)
	site.withOtherGates(decision{at: a.now}, wave.Verdict{Step: 1}, a.change)
	if key.withOtherGates(decision{Take: true}, wave.Verdict{Take: true, Step: 1}, a.change).Take {
		t.Error("the key goes live by what the site's gate knew before its turn")
	}
}
