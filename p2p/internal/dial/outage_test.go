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
func dialRefusingMember(w *world, minutes int) (all []minuteOfAttempts) {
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
				w.plan.end(result{of: a, err: errors.New("refused")}, w.now)
			}
		}
		all = append(all, minute)
	}
	return all
}

func TestG11_MemberThatIsOffIsDialledOftenByTCPAndEverLessByQUIC(t *testing.T) {
	knocks := make([]int, 3) // in each ten minutes
	for i, minute := range dialRefusingMember(newWorld(1), 30) {
		knocks[i/10] += minute.by[tcpAndKnock]
		if minute.longestPause > redialMax+step {
			t.Errorf("minute %d: no attempt for %v", i, minute.longestPause)
		}
		if i > 0 && (minute.by[allWays] > 0 || minute.by[tcpAndKnock] > 1 || minute.by[onlyTCP] > 40) {
			t.Errorf("minute %d: attempts %v", i, minute.by)
		}
	}
	if knocks[2] == 0 || knocks[2] >= knocks[0] {
		t.Errorf("knocks: %v", knocks)
	}
}

func TestG11_MemberThatNeededQUICKeepsIt(t *testing.T) {
	w := newWorld(1)
	w.plan.byQUIC[w.members[0].id] = true
	for i, minute := range dialRefusingMember(w, 30) {
		if minute.by[allWays] < 2 {
			t.Errorf("minute %d: attempts %v", i, minute.by)
		}
	}
}

func TestOutageEndsWhenTheMemberDialsUs(t *testing.T) {
	w := newWorld(1)
	dialRefusingMember(w, 2)
	w.plan.begin(nil, map[peer.ID]bool{w.members[0].id: true}, w.now)
	due, _ := w.plan.begin(nil, nil, w.now.Add(redialMax+step))
	if len(due) != 1 || due[0].ways != allWays {
		t.Errorf("attempts: %+v", due)
	}
}
