package alarm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/p2p"
)

const (
	// aloneLimit is how long a host may reach no other member. It covers the reboot of its only peer.
	aloneLimit = 5 * time.Minute
	namedPeers = 3 // in a message
)

// One cause has one alarm. These already say why a host syncs with nobody.
var (
	explainIsolation = []string{
		alarmcode.NoPolicy, alarmcode.NoMember, alarmcode.Paused, alarmcode.Refused, alarmcode.Invitation, alarmcode.Copied, alarmcode.DiskFull, alarmcode.NotStored, alarmcode.DiskHangs,
	}
	explainStall = append([]string{alarmcode.Isolated}, explainIsolation...)
)

// Replication applies the rule of package stall to what this host lacks, and notices a host that reaches no other member. Arrived is
// safe for concurrent use; Look is for one goroutine, which calls it every few seconds.
type Replication struct {
	Peers   func() []p2p.PeerStatus
	Unmet   func() bool // there are members that this host has yet to learn of
	Missing func() int  // values that this host may read and lacks
	Alarms  *Alarms

	arrived atomic.Bool // since the last look

	blocks, values stall.Timer
	futile         futility
	looked         time.Time
	reached        time.Time        // when a member last had a connection that worked, or there was none to reach
	connected      time.Time        // when one last had any connection
	crawled        bool             // part of a frame arrived before the last look
	missing        int              // at the last look
	from           []p2p.PeerStatus // the peers that blocks is about
}

// Arrived notes that a sync or a fetch has brought something new. Gossip does not count: small writes may pass where large ones do not.
func (g *Replication) Arrived() { g.arrived.Store(true) }

// Look raises and clears the alarms.
func (g *Replication) Look(now time.Time) {
	members := slices.DeleteFunc(g.Peers(), func(p p2p.PeerStatus) bool { return !p.Member })
	connected := slices.DeleteFunc(slices.Clone(members), func(p p2p.PeerStatus) bool { return !p.Connected })
	// A handshake looks like a piece of a frame. A transfer shows in two looks in a row.
	crawls := slices.ContainsFunc(connected, func(p p2p.PeerStatus) bool { return p.LastArriving.After(g.looked) })
	arrives := g.arrived.Swap(false) || crawls && g.crawled
	if arrives {
		g.blocks.Step()
		g.values.Step()
	}
	works := slices.ContainsFunc(connected, func(p p2p.PeerStatus) bool { return p.Equal || !p.LastSync.IsZero() })
	onlyMember := len(members) == 0 && !g.Unmet()
	if arrives || works || onlyMember || g.reached.IsZero() {
		g.reached = now
	}
	g.lookAtBlocks(connected, now)
	g.lookAtValues()
	g.futile.look(connected, g.looked, now)
	g.looked, g.crawled = now, crawls

	g.set(alarmcode.Isolated, g.isolation(members, now), explainIsolation)
	g.set(alarmcode.SyncStalled, g.stall(), explainStall)
}

func (g *Replication) lookAtBlocks(connected []p2p.PeerStatus, now time.Time) {
	if len(connected) == 0 { // where large packets vanish, connections come and go: a short break changes nothing
		if now.Sub(g.connected) >= stall.Limit/2 {
			g.blocks.End()
		}
		return
	}
	g.connected = now
	from := toSyncWith(connected)
	if len(from) == 0 {
		g.blocks.End()
		return
	}
	g.from = from
	g.blocks.Begin()
	if slices.ContainsFunc(from, func(p p2p.PeerStatus) bool { return p.LastSync.After(g.looked) }) {
		g.blocks.Step()
	}
}

// toSyncWith returns the peers with one of which a sync is due: those that are known to have more, or all if none has the same blocks.
// A single peer that differs may just be behind, which is for it to report.
func toSyncWith(connected []p2p.PeerStatus) []p2p.PeerStatus {
	ahead := slices.DeleteFunc(slices.Clone(connected), func(p p2p.PeerStatus) bool { return p.Lag == 0 })
	if len(ahead) > 0 || slices.ContainsFunc(connected, func(p p2p.PeerStatus) bool { return p.Equal }) {
		return ahead
	}
	return connected
}

func (g *Replication) lookAtValues() {
	missing := g.Missing()
	switch {
	case missing == 0:
		g.values.End()
	case missing < g.missing:
		g.values.Step()
	default:
		g.values.Begin()
	}
	g.missing = missing
}

func (g *Replication) isolation(members []p2p.PeerStatus, now time.Time) string {
	if now.Sub(g.reached) < aloneLimit {
		return ""
	}
	if len(members) == 0 {
		return "this host is alone, and has reached no host under bootstrap since " + api.UTC(g.reached)
	}
	message := "no other member has been reached since " + api.UTC(g.reached)
	// The member that was heard last says most. Those at other sites could never be dialled.
	slices.SortStableFunc(members, func(a, b p2p.PeerStatus) int { return b.LastHeard.Compare(a.LastHeard) })
	if i := slices.IndexFunc(members, func(p p2p.PeerStatus) bool { return p.DialError != "" }); i >= 0 {
		message += fmt.Sprintf("; %s: %s", nameOf(members[i]), members[i].DialError)
	}
	return message
}

func (g *Replication) stall() string {
	switch {
	case g.blocks.Stalled():
		return fmt.Sprintf("this host differs from %s, and no sync has made progress for %s", strings.Join(namesOf(g.from), ", "), stall.Limit)
	case g.values.Stalled():
		return fmt.Sprintf("this host lacks %s, and none has arrived for %s", api.Counted(g.missing, "value"), stall.Limit)
	}
	return g.futile.message()
}

// set raises or clears an alarm. It is left out while one of some others is raised.
func (g *Replication) set(code, message string, unless []string) {
	if message != "" && slices.ContainsFunc(g.Alarms.List(), func(a Alarm) bool { return slices.Contains(unless, a.Code) }) {
		message = ""
	}
	g.Alarms.Set(code, message)
}

func nameOf(p p2p.PeerStatus) string { return cmp.Or(p.Alias, p.Peer.String()) }

func namesOf(peers []p2p.PeerStatus) (names []string) {
	for _, p := range peers {
		names = append(names, nameOf(p))
	}
	slices.Sort(names)
	if len(peers) > namedPeers {
		names = append(names[:namedPeers], fmt.Sprintf("%d more", len(peers)-namedPeers))
	}
	return names
}
