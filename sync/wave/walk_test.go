package wave

import (
	"testing"
	"time"
)

func TestG14_HostThatCouldNotWriteIsAskedAgainBeforeAnotherGoesFirst(t *testing.T) {
	t.Parallel()
	other, now := ID{1}, time.Now()
	turn := NewTurn(Steps{"1", "all"}, holdFor, ID{2})
	look := func(after time.Duration, a Answer) Verdict {
		return turn.Look(now.Add(after), "change", []ID{other}, func([]ID) map[ID]Answer { return map[ID]Answer{other: a} })
	}
	look(0, Answer{Kind: NotParticipating, Queued: true})
	if v := look(settle, Answer{Kind: Tries}); v.Take {
		t.Error("two hosts try the change")
	}
}

func TestHostThatHasRefusedIsAskedAgainSoonWhileItTries(t *testing.T) {
	t.Parallel()
	other, now := ID{1}, time.Now()
	turn := NewTurn(Steps{"1", "all"}, holdFor, ID{2})
	for i, c := range []struct {
		kind  Kind
		again time.Duration
	}{{Refused, AskHeld}, {Tries, time.Second}, {Refused, AskHeld}} {
		ask := func([]ID) map[ID]Answer { return map[ID]Answer{other: {Kind: c.kind}} }
		if v := turn.Look(now.Add(time.Duration(i)*AskHeld), "change", []ID{other}, ask); !v.Held || v.Again != c.again {
			t.Errorf("after answer %d: %+v, want it held, and the next look after %v", i+1, v, c.again)
		}
	}
}

func TestG14_HostThatWasStoppedIsAskedAgainOnceItIsBack(t *testing.T) {
	t.Parallel()
	other, now := ID{1}, time.Now()
	turn := NewTurn(Steps{"1", "all"}, holdFor, ID{2})
	turn.Members([]ID{other})
	look := func(after time.Duration, a Answer, connected ...ID) Verdict {
		return turn.Look(now.Add(after), "change", connected, func([]ID) map[ID]Answer { return map[ID]Answer{other: a} })
	}
	look(0, Answer{Kind: NotParticipating})
	if v := look(settle, Answer{Kind: Tries}, other); v.Take {
		t.Error("two hosts try the change")
	}
}

func TestHostStopsLeavingARepairToOneThatWaitsForIt(t *testing.T) {
	t.Parallel()
	self, refuser, now := ID{1}, ID{2}, time.Now()
	for obstacle, takes := range map[Blocker]bool{{Host: self}: true, {}: false} {
		turn := NewTurn(Steps{"1", "all"}, holdFor, self)
		turn.Recall(Blocker{Host: refuser, Refused: true, Earlier: true})
		look := func(after time.Duration) Verdict {
			a := Answer{Kind: Waits, Queued: true, Obstacle: obstacle}
			return turn.Look(now.Add(after), "change", []ID{refuser}, func([]ID) map[ID]Answer { return map[ID]Answer{refuser: a} })
		}
		if look(0).Take || look(before-time.Second).Take {
			t.Errorf("with %+v, the host that refused gets no time to go first", obstacle)
		}
		if v := look(before); v.Take != takes {
			t.Errorf("with %+v: %+v, want to take it: %v", obstacle, v, takes)
		}
	}
}

func TestG14_HostStopsLeavingItsTurnToAnEarlierOneThatWaitsForIt(t *testing.T) {
	t.Parallel()
	earlier, self, now := ID{1}, ID{2}, time.Now()
	for obstacle, takes := range map[Blocker]bool{{Host: self}: true, {Host: self, Silent: time.Minute}: false, {}: false} {
		turn := NewTurn(Steps{"1", "all"}, holdFor, self)
		look := func(after time.Duration) Verdict {
			a := Answer{Kind: Waits, Queued: true, Obstacle: obstacle}
			return turn.Look(now.Add(after), "change", []ID{earlier}, func([]ID) map[ID]Answer { return map[ID]Answer{earlier: a} })
		}
		if look(0).Take || look(before-time.Second).Take {
			t.Errorf("with %+v, the earlier host gets no time to go first", obstacle)
		}
		if v := look(before + 5*time.Second); v.Take != takes {
			t.Errorf("with %+v: %+v, want to take it: %v", obstacle, v, takes)
		}
	}
}

func TestG14_HostThatHasOnlyReportedARepairIsAskedAgainBeforeAnotherGoesFirst(t *testing.T) {
	t.Parallel()
	other, now := ID{1}, time.Now()
	turn := NewTurn(Steps{"1", "all"}, settle, ID{2})
	look := func(after time.Duration, a Answer) Verdict {
		return turn.Look(now.Add(after), "change", []ID{other}, func([]ID) map[ID]Answer { return map[ID]Answer{other: a} })
	}
	look(0, Answer{Kind: Healthy, Partial: true})
	if v := look(settle, Answer{Kind: Healthy, Partial: true}); !v.Take {
		t.Fatalf("the repair does not release the change: %+v", v)
	}
	if v := look(2*settle, Answer{Kind: Tries}); v.Take { // another gate has kept the change back meanwhile
		t.Error("two hosts try the change")
	}
}

// A host goes first if those before it are off. When they return, only the waiting hosts can tell them of it.
func TestG14_HostThatReturnsWaitsForALaterOneThatVanishedMeanwhile(t *testing.T) {
	t.Parallel()
	canary, waiting, now := ID{2}, ID{3}, time.Now()
	for name, c := range map[string]struct {
		members   byte
		sawCanary time.Time
		silent    time.Duration
		waits     bool
	}{
		"it was off":                {2, time.Time{}, 0, true},
		"it was cut off":            {2, now.Add(-time.Minute), 0, true},
		"it was there":              {2, now.Add(-5 * time.Second), 0, false},
		"large network, it is late": {100, time.Time{}, time.Minute, true},
		"large network, no link":    {100, time.Time{}, 5 * time.Second, false},
	} {
		turn := NewTurn(Steps{"1", "all"}, holdFor, ID{1})
		var members []ID
		for i := range c.members {
			members = append(members, ID{2 + i})
		}
		turn.Members(members)
		turn.See(c.sawCanary, []ID{canary})
		look := func(after time.Duration) Verdict {
			waits := Answer{Kind: Waits, Queued: true, Obstacle: Blocker{Host: canary, Silent: c.silent + after}}
			return turn.Look(now.Add(after), "change", []ID{waiting}, func(ids []ID) map[ID]Answer {
				answers := map[ID]Answer{}
				for _, id := range ids {
					answers[id] = waits
				}
				answers[canary] = Answer{Kind: Away}
				return answers
			})
		}
		look(0)
		if v := look(settle); v.Take == c.waits {
			t.Errorf("%s: it takes the change: %t", name, v.Take)
		}
		if v := look(giveUpAfter); !v.Take {
			t.Errorf("%s: it waits for too long: %+v", name, v)
		}
	}
}
