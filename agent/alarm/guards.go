package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
)

const (
	// ClockLimit is how far agent time may be from that of the others. Writes from further ahead than twice as much are
	// not shown by others until they are due.
	ClockLimit = 5 * time.Minute
	clockPeers = 3 // fewer clocks prove nothing about ours, unless they agree
)

// clockOff decides whether this agent's clock is wrong. It is if most of three or more connected peers are far from it, or if two
// such peers agree with each other. Skews are their time minus ours. The last verdict, was, stays until a peer contradicts it.
func clockOff(was bool, skews []time.Duration) bool {
	far := 0
	for _, s := range skews {
		if s.Abs() > ClockLimit {
			far++
		}
	}
	most := 2*far > len(skews)
	switch {
	case len(skews) == 0:
		return was
	case len(skews) == 2 && (skews[0]-skews[1]).Abs() <= ClockLimit:
		return most
	case len(skews) < clockPeers:
		return was && most
	}
	return most
}

// clockMessage says how far off the clock is, by the middle one of the others.
func clockMessage(skews []time.Duration) string {
	if len(skews) == 0 {
		return "the agent's clock was far from that of most peers, and no connected peer can confirm that it is right again"
	}
	sorted := slices.Sorted(slices.Values(skews))
	whose := "that of the only connected peer"
	if len(skews) > 1 {
		whose = fmt.Sprintf("the middle one of %d connected peers", len(skews))
	}
	return skewMessage(sorted[len(sorted)/2], whose)
}

func skewMessage(skew time.Duration, whose string) string {
	way := "behind"
	if skew < 0 {
		way = "ahead of"
	}
	return fmt.Sprintf("the agent's clock is %s %s %s", skew.Abs().Round(time.Second), way, whose)
}

// skewsOf lists the skews that are known.
func skewsOf(peers []*apiv1.Peer) (skews []time.Duration) {
	for _, p := range peers {
		if p.GetConnected() && p.ClockSkewMs != nil {
			skews = append(skews, time.Duration(p.GetClockSkewMs()*float64(time.Millisecond)))
		}
	}
	return skews
}

// agreesWithClock reports whether a peer has the time of this host's clock, which agent time is ahead of.
func agreesWithClock(ahead time.Duration, skews []time.Duration) bool {
	return ahead > 2*ClockLimit && slices.ContainsFunc(skews, func(s time.Duration) bool { return (s + ahead).Abs() <= ClockLimit })
}

// Clock makes the store refuse writes while the clock is off, and raises an alarm for it. Its methods are safe for concurrent use.
type Clock struct {
	Peers  func() []*apiv1.Peer
	Alarms *Alarms
	// Ahead is how far agent time is ahead of this host's clock, and why the store refuses writes for it, if it does.
	Ahead  func() (time.Duration, string)
	Refuse func(reason string) // empty: accept again
	// RefuserSkew is asked while members refuse the invitation of this host, see p2p.Node.RefuserSkew.
	RefuserSkew func() time.Duration

	mu    sync.Mutex
	off   bool   // most peers disagreed, and none has agreed since
	apart bool   // no peer agreed when clocks were last compared
	alarm string // the message; empty: it is not raised
}

// Look compares the clocks.
func (g *Clock) Look(time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.look()
}

// Doubt compares the clocks, and returns why agent time cannot be relied on, or an empty string. A doubt outlasts the connection to the
// peer that caused it.
func (g *Clock) Doubt() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.look()
	if g.alarm == "" && g.apart {
		return "the agent's clock was far from that of all peers, and no connected peer can confirm that it is right"
	}
	return g.alarm
}

func (g *Clock) look() {
	skews := skewsOf(g.Peers())
	g.off = clockOff(g.off, skews)
	if len(skews) > 0 {
		g.apart = !slices.ContainsFunc(skews, func(s time.Duration) bool { return s.Abs() <= ClockLimit })
	}
	ahead, refused := g.Ahead()
	reason := ""
	switch {
	case agreesWithClock(ahead, skews):
		reason = fmt.Sprintf("the agent's clock is %s ahead of this host's clock, which others agree with", ahead.Round(time.Second))
	case g.off:
		reason = clockMessage(skews)
	}
	g.Refuse(reason)
	switch why := cmp.Or(refused, reason); {
	case why != "":
		g.alarm = why + "; writes are refused"
	case len(skews) > 0 && g.apart:
		g.alarm = clockMessage(skews) + "; with so few hosts it is unclear whose clock is wrong, so writes continue: " +
			"other hosts show a write from the future when its time comes"
	case len(skews) == 0 && g.isRefused() && g.RefuserSkew().Abs() > ClockLimit:
		g.alarm = skewMessage(g.RefuserSkew(), "that of a member that refuses the invitation of this host")
	case ahead > 2*ClockLimit:
		g.alarm = fmt.Sprintf("this host's clock is %s behind the writes of other hosts; the agent's clock follows them, and writes continue",
			ahead.Round(time.Second))
	default:
		g.alarm = ""
		g.Alarms.Clear(alarmcode.ClockOff, "")
		return
	}
	why := alarmcode.CauseWrongClock
	if refused != "" || agreesWithClock(ahead, skews) {
		why = alarmcode.CauseTimeAhead
	}
	g.Alarms.RaiseFor(why, alarmcode.ClockOff, "", g.alarm)
}

// isRefused reports whether members refuse the invitation of this host. It then has no connected peer to compare clocks with.
func (g *Clock) isRefused() bool {
	return slices.ContainsFunc(g.Alarms.List(), func(a Alarm) bool { return a.Code == alarmcode.Invitation })
}

// hangsAfter is how long a step of the store may wait for the disk. A slow disk finishes each within some seconds.
const hangsAfter = 10 * time.Second

// Disk notices a disk that no longer answers. None of its methods waits for the disk.
type Disk struct {
	Dir    string               // data_dir
	AtWork func() time.Duration // see crdtstore.Store.AtWork
	Alarms *Alarms
}

// Hangs reports whether the disk has not answered for ten seconds.
func (g Disk) Hangs() bool { return g.AtWork() >= hangsAfter }

// Look raises an alarm while the disk hangs.
func (g Disk) Look(now time.Time) {
	since := g.AtWork()
	if since < hangsAfter {
		g.Alarms.Clear(alarmcode.DiskHangs, "")
		return
	}
	g.Alarms.Raise(alarmcode.DiskHangs, "", fmt.Sprintf("the disk of %s has not finished a write since %s: writes wait until it does",
		g.Dir, now.Add(-since).UTC().Format(time.RFC3339)))
}

// DiskHangs reports whether an agent with this status waits for its disk.
func DiskHangs(s *apiv1.StatusResponse) bool {
	return slices.ContainsFunc(s.GetAlarms(), func(a *apiv1.Alarm) bool { return a.GetCode() == alarmcode.DiskHangs })
}

// policyLag is how long connected members may go by different policies: they swap them at once, and say every ten seconds
// which one they have.
const policyLag = 30 * time.Second

// Policies raises an alarm about every connected peer that goes by another policy for too long: one of the two does not
// take what the admins of the other sign, so a revocation may not hold there.
type Policies struct {
	Peers  func() []*apiv1.Peer
	Serial func() uint64 // 0: none
	Alarms *Alarms
	lags   map[string]lag // by the peer's ID
}

// lag is a pair of serials, and since when it is that. The serial of a peer is some seconds old, so a short difference
// is no fault.
type lag struct {
	own, theirs uint64
	since       time.Time
}

// Look compares the policies.
func (g *Policies) Look(now time.Time) {
	own, lags, late := g.Serial(), map[string]lag{}, map[string]string{}
	for _, p := range g.Peers() {
		id, theirs := p.GetPeerId(), p.GetPolicySerial()
		if !p.GetConnected() || own == 0 || theirs == 0 || theirs == own {
			continue
		}
		l := g.lags[id]
		if l.own != own || l.theirs != theirs {
			l = lag{own, theirs, now}
		}
		lags[id] = l
		if now.Sub(l.since) >= policyLag {
			late[cmp.Or(p.GetAlias(), id)] = fmt.Sprintf("it goes by the policy with serial %d, this host by %d", theirs, own)
		}
	}
	g.lags = lags
	g.Alarms.Replace(alarmcode.PolicyDiffers, late)
}
