package dial

import (
	"errors"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/peeraddr"
)

// minuteOfAttempts is what a plan began in one minute.
type minuteOfAttempts struct {
	by           map[ways]int
	longestPause time.Duration
}

// dialRefusingMember runs a plan whose only member is also its bootstrap peer, and refuses every connection at once.
func dialRefusingMember(w *world, minutes int, answersKnocks bool) (all []minuteOfAttempts) {
	m := w.members[0]
	bootstrap := []peeraddr.Target{{Text: "bootstrap", ID: m.id, Addr: m.addrs[0]}}
	w.plan.setMembers(w.members)
	last := w.now
	for range minutes {
		minute := minuteOfAttempts{by: map[ways]int{}}
		for end := w.now.Add(time.Minute); w.now.Before(end); w.now = w.now.Add(step) {
			due, _ := w.plan.begin(bootstrap, nil, w.now)
			for _, a := range due {
				minute.by[a.ways]++
				minute.longestPause, last = max(minute.longestPause, w.now.Sub(last)), w.now
				w.plan.end(result{of: a, answered: answersKnocks && a.ways >= tcpAndKnock, err: errors.New("refused")}, w.now)
			}
		}
		all = append(all, minute)
	}
	return all
}

func TestG11_MemberThatIsOffIsAskedOftenAndEverLessDialledByQUIC(t *testing.T) {
	blinds := make([]int, 3) // in each ten minutes
	for i, minute := range dialRefusingMember(newWorld(1), 30, false) {
		blinds[i/10] += minute.by[knockAndBlind]
		if minute.longestPause > redialMax+step || minute.by[onlyTCP] > 0 {
			t.Errorf("minute %d: no attempt for %v, and %d without a knock", i, minute.longestPause, minute.by[onlyTCP])
		}
		if i > 0 && (minute.by[allWays] > 0 || minute.by[knockAndBlind] > 1 || minute.by[tcpAndKnock] > 40) {
			t.Errorf("minute %d: attempts %v", i, minute.by)
		}
	}
	if blinds[2] == 0 || blinds[2] >= blinds[0] {
		t.Errorf("blind dials: %v", blinds)
	}
}

func TestAddressThatAnswersInVainGetsFewKnocksUntilItIsSilent(t *testing.T) {
	w := newWorld(1)
	minute := dialRefusingMember(w, 2, true)[1]
	knocks := minute.by[tcpAndKnock] + minute.by[knockAndBlind]
	if knocks < 2 || knocks > 5 {
		t.Errorf("while it answers: %v", minute.by)
	}
	minute = dialRefusingMember(w, 2, false)[1]
	if minute.by[onlyTCP] > 0 {
		t.Errorf("when it is silent: %v", minute.by)
	}
}

func TestOutageEndsWhenTheMemberDialsUs(t *testing.T) {
	w := newWorld(1)
	dialRefusingMember(w, 2, false)
	w.plan.begin(nil, map[peer.ID]bool{w.members[0].id: true}, w.now)
	due, _ := w.plan.begin(nil, nil, w.now.Add(redialMax+step))
	if len(due) != 1 || due[0].ways != allWays {
		t.Errorf("attempts: %+v", due)
	}
}

func TestG11_OverloadedMemberIsDialledRarelyUnlessItWasLostLast(t *testing.T) {
	const watched = 20 * time.Minute
	for met, rare := range map[uint64]bool{0: true, 1: false} {
		w := newWorld(1)
		w.slow = true
		w.members[0].met = met
		w.run(watched)
		if steady := int(watched / (silentFor + redialMax)); (w.attempts < steady/3) != rare || w.attempts < steady/10 {
			t.Errorf("met %d: %d attempts", met, w.attempts)
		}
	}
}
