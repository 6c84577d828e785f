package wave

import (
	"testing"
	"time"

	"syncagent/internal/holdup"
)

// follower is the host 50 of 100. It is connected only to its guide, the host 40. All others wait, unless answers says otherwise.
type follower struct {
	turn    *Turn
	now     time.Time
	answers map[ID]Answer
	asked   map[ID]bool
}

var guideID = ID{40}

func newFollower(steps ...string) *follower {
	f := &follower{turn: NewTurn(steps, holdFor, ID{50}), now: time.Unix(1e9, 0), answers: map[ID]Answer{}, asked: map[ID]bool{}}
	var members []ID
	for i := range byte(100) {
		if i+1 != 50 {
			members = append(members, ID{i + 1})
		}
	}
	f.turn.Members(members)
	return f
}

// look returns the verdict after the change has settled.
func (f *follower) look() (v Verdict) {
	for range 2 {
		f.now = f.now.Add(settle)
		v = f.turn.Look(f.now, "change", []ID{guideID}, func(ids []ID) map[ID]Answer {
			answers := map[ID]Answer{}
			for _, id := range ids {
				answers[id], f.asked[id] = f.answers[id], true
			}
			return answers
		})
	}
	return v
}

// pass hands the follower the passes of some hosts.
func (f *follower) pass(stoppedBy []ID, hosts ...byte) {
	var passes []Pass
	for _, h := range hosts {
		passes = append(passes, Pass{Host: ID{h}, Hosts: 100, At: f.now})
	}
	f.turn.SetPasses(passes, stoppedBy)
}

func rollOf(hosts ...byte) (roll []uint64) {
	for _, h := range hosts {
		roll = append(roll, ID{h}.short())
	}
	return roll
}

func TestG14_PassOfAHostFarBackOpensNothing(t *testing.T) {
	t.Parallel()
	for name, a := range map[string]Answer{
		"it makes up a roll": {Kind: Healthy, For: holdFor, Hosts: 2, News: &News{Roll: rollOf(40, 50)}},
		"it names itself":    {Kind: Waits, Queued: true, Obstacle: Blocker{Host: guideID, Earlier: true}},
	} {
		f := newFollower("1", "all")
		f.answers[guideID] = a
		f.look()
		f.now = f.now.Add(time.Second) // a pass counts only if it is later than the answer
		f.pass(nil, 40)
		if v := f.look(); v.Take {
			t.Errorf("%s: the follower takes the change", name)
		}
	}
}

func TestG14_AnnouncedRefusalWeighsMoreThanAPass(t *testing.T) {
	t.Parallel()
	for _, refuser := range []ID{{1}, {2}} {
		f := newFollower("1", "all")
		f.answers[refuser], f.answers[guideID] = Answer{Kind: Refused}, Answer{Kind: Tries}
		f.pass([]ID{refuser}, 1)
		if v := f.look(); !v.Held {
			t.Errorf("host %d has refused the change: %+v", refuser[0], v)
		}
	}
}

func TestG14_GuideMakesNobodyForget(t *testing.T) {
	t.Parallel()
	for _, known := range []Blocker{{Host: ID{1}, Refused: true}, {Host: ID{1}}} {
		f := newFollower("1", "all")
		f.answers[ID{1}] = Answer{Kind: Away}
		f.answers[guideID] = Answer{Queued: true, News: &News{Verdict: &Verdict{Step: 1, Who: ID{2}, Obstacle: Blocker{Host: ID{2}}}}}
		f.turn.Recall(known)
		if v := f.look(); v.Obstacle.Host != known.Host || v.Obstacle.Refused != known.Refused {
			t.Errorf("the follower knew %+v, and says %+v", known, v)
		}
	}
}

// A host whose service is down takes no part, so only the guide can tell that the change has taken it down.
func TestG14_FollowerCountsAHostThatItsGuideHasLost(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		f := newFollower("1", "all")
		second := Blocker{Host: ID{2}, Replaces: ID{1}, Lost: lost}
		f.answers[guideID] = Answer{Queued: true, News: &News{Verdict: &Verdict{Step: 1, Who: second.Host, Obstacle: second}}}
		f.look()
		for i := range byte(100) {
			f.answers[ID{i + 1}] = Answer{Kind: NotParticipating}
		}
		if v := f.look(); v.Held != lost || v.Take == lost {
			t.Errorf("the second host is lost: %t; the follower takes the change: %t, holds it: %t", lost, v.Take, v.Held)
		}
	}
}

func TestFollowerDoesNotWaitForAGuideThatTriesAPart(t *testing.T) {
	t.Parallel()
	f := newFollower("1", "all")
	f.answers[guideID] = Answer{Queued: true, News: &News{Verdict: &Verdict{Step: 1}}}
	f.look()
	f.answers[guideID] = Answer{Kind: Waits}
	f.look()
	if !f.asked[ID{1}] {
		t.Error("the follower has not asked the first host")
	}
}

func TestLastStepSearchesForNoHostThatTheRollLacks(t *testing.T) {
	t.Parallel()
	f := newFollower("1", "2", "all")
	f.answers[guideID] = Answer{Queued: true, News: &News{Verdict: &Verdict{Step: 1}, Roll: rollOf(1, 3, 40, 50)}}
	f.look()
	f.pass(nil, 1, 3)
	if v := f.look(); !v.Take || len(f.asked) != 1 {
		t.Errorf("takes the change: %t, after it has asked %d hosts", v.Take, len(f.asked))
	}
}

func TestG14_FollowerWaitsForHostsOfTheRollThatItHasNeverMet(t *testing.T) {
	t.Parallel()
	f := newFollower("1", "3", "all")
	f.answers[guideID] = Answer{Queued: true, News: &News{Verdict: &Verdict{Step: 1}, Roll: rollOf(1, 2, 3, 40, 50)}}
	f.look()
	for i := range byte(100) {
		f.answers[ID{i + 1}] = Answer{Kind: NotParticipating}
	}
	f.answers[ID{2}], f.answers[ID{3}] = Answer{Kind: Away}, Answer{Kind: Away} // the second step has taken them down
	f.pass(nil, 1)
	if v := f.look(); v.Take || v.Who != (ID{3}) {
		t.Errorf("takes the change: %t, waits for host %d", v.Take, v.Who[0])
	}
}

func TestFirstHostOfALargeNetworkAsksEachMemberOnce(t *testing.T) {
	t.Parallel()
	f := newFollower("1", "all")
	f.turn.self = ID{}
	questions := 0
	var v Verdict
	for ; !v.Take && questions < 1000; f.now = f.now.Add(v.Again) {
		v = f.turn.Look(f.now, "change", nil, func(ids []ID) map[ID]Answer {
			questions += len(ids)
			return nil
		})
	}
	if questions != f.turn.members {
		t.Errorf("%d questions to %d members", questions, f.turn.members)
	}
}

func TestFollowersHearAtOnceOfAllButTheNextHostInTheWay(t *testing.T) {
	t.Parallel()
	old := Verdict{Step: 2, Who: ID{2}, Why: holdup.Reason{Kind: holdup.WaitTrying}, Obstacle: Blocker{Host: ID{2}}}
	for name, change := range map[string]func(*Verdict){
		"": func(v *Verdict) {
			v.Who, v.Obstacle, v.Again = ID{3}, Blocker{Host: ID{3}, Silent: time.Second}, time.Second
		},
		"its turn":    func(v *Verdict) { v.Take = true },
		"a new step":  func(v *Verdict) { v.Step++ },
		"it is held":  func(v *Verdict) { v.Held = true },
		"a refusal":   func(v *Verdict) { v.Obstacle.Refused = true },
		"a lost host": func(v *Verdict) { v.Obstacle.Exposed = true },
	} {
		v := old
		change(&v)
		if v.Outdates(old) != (name != "") {
			t.Errorf("%q: followers are called: %t", name, v.Outdates(old))
		}
	}
}

func TestFollowerWaitsForAGuideThatIsSlowOnce(t *testing.T) {
	t.Parallel()
	f := newFollower("1", "all")
	f.answers[guideID] = Answer{Queued: true, News: &News{Verdict: &Verdict{Step: 1}}}
	f.now = f.now.Add(f.look().Again)
	f.turn.Look(f.now, "change", []ID{guideID}, func(ids []ID) map[ID]Answer {
		if ids[0] != guideID {
			t.Errorf("the follower asks host %d", ids[0][0])
		}
		return nil
	})
}
