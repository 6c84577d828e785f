package p2p

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

const (
	runsOverlap  = 15 * time.Second // the last frames of an agent may arrive after the first ones of its successor
	runsBurst    = 2 * time.Second  // see sighting.pending
	runsKept     = 5 * time.Minute  // after the last sign; a resting connection brings one every two minutes
	runsAskEvery = 30 * time.Second
	maxSightings = 16 // of one member
)

// runs notices an identity that runs in two places, where copyGuard cannot: a copy at another site does not reach its original.
//
// Each start of an agent is a *run*, with a random ID that it sends on its control streams. Two runs of one member that live at the same
// time are two agents. Addresses and connections play no part, since one agent may have several of both.
//
// The two may be connected to different hubs. So a host also asks, now and then, one member that it has dialled for other runs of its peers.
//
// It runs on the goroutines of its callers, and takes no other lock while it holds mu.
type runs struct {
	own      codec.RunID
	sessions *sessionTable
	net      network.Network
	replica  Replica

	mu   sync.Mutex
	seen map[record.PublicKey][]*sighting
}

func newRunID() codec.RunID { return 1 + rand.N[codec.RunID](math.MaxUint32) }

func (r *runs) id() codec.RunID { return r.own }

// sighting is a time during which a run was alive.
type sighting struct {
	id          codec.RunID
	addr        string
	witness     string // the member that saw it; empty: this host
	first, last time.Time
	// pending is when the latest burst of frames began. It becomes last with the next one: after a pause of this process, the
	// frames of a dead agent wait in the socket.
	pending time.Time
}

func (a *sighting) overlaps(b *sighting) bool {
	both := later(a.first, b.first).Add(runsOverlap)
	return a.id != b.id && a.last.After(both) && b.last.After(both)
}

func (a *sighting) place() string {
	if a.witness == "" {
		return a.addr
	}
	return a.addr + " (says " + a.witness + ")"
}

// note takes a frame on the control stream of a run.
func (r *runs) note(member record.PublicKey, id codec.RunID, addr string, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.find(member, sighting{id: id, first: now, last: now, pending: now})
	a.addr = addr
	if now.Sub(a.pending) >= runsBurst {
		a.last = a.pending
		a.pending = now
	}
}

// find returns the sighting with the run and witness of fresh, which it adds if there is none. Another member gets one sighting, whatever
// the run, so that its inventions cannot crowd out what this host sees. The caller holds mu.
func (r *runs) find(member record.PublicKey, fresh sighting) *sighting {
	all := r.seen[member]
	for _, a := range all {
		if a.witness == fresh.witness && (a.id == fresh.id || a.witness != "") {
			return a
		}
	}
	if len(all) == maxSightings { // the oldest ones stay, or many copies would push each other out before any two overlap
		all = all[:maxSightings-1]
	}
	added := new(fresh)
	r.seen[member] = append(all, added)
	return added
}

// latest returns, for each connected member, the run that this host has heard last.
func (r *runs) latest() map[record.PublicKey]sighting {
	members := r.sessions.sorted()
	latest := make(map[record.PublicKey]sighting, len(members))
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range members {
		for _, a := range r.seen[s.key] {
			if a.witness == "" && a.pending.After(latest[s.key].pending) {
				latest[s.key] = *a
			}
		}
	}
	return latest
}

// ask sends the question to a member that this host has dialled. So a hub asks another hub, and not its many shops.
func (r *runs) ask() {
	outbound := func(c network.Conn) bool { return c.Stat().Direction == network.DirOutbound }
	members := r.sessions.members()
	i := slices.IndexFunc(members, func(s *session) bool { return slices.ContainsFunc(r.net.ConnsToPeer(s.id), outbound) })
	if i < 0 || len(members) < 2 {
		return
	}
	q := codec.RunsQuestion{Sent: uptime()}
	for k, a := range r.latest() {
		q.Known = append(q.Known, codec.KnownRun{Member: codec.MarkOfKey(k), ID: a.id})
	}
	members[i].tell(codec.FrameRuns, q.Encode())
}

// serve answers the question. As a rule there is nothing to say.
func (r *runs) serve(f *codec.Conn, payload []byte) error {
	q, err := codec.ParseRunsQuestion(payload)
	if err != nil {
		return err
	}
	known := make(map[codec.KeyMark]codec.RunID, len(q.Known))
	for _, k := range q.Known {
		known[k.Member] = k.ID
	}
	for k, a := range r.latest() {
		id, asked := known[codec.MarkOfKey(k)]
		if !asked || id == a.id {
			continue
		}
		now := time.Now()
		other := codec.OtherRun{Sent: q.Sent, Member: k, ID: a.id, First: now.Sub(a.first), Last: now.Sub(a.last), Addr: a.addr}
		if err := f.Write(codec.FrameOtherRun, other.Encode()); err != nil {
			return err
		}
	}
	return nil
}

// noteAnswer takes a run that a member has seen. It counts the end of that time from the question, so a late answer never prolongs it.
func (r *runs) noteAnswer(from record.PublicKey, payload []byte) error {
	other, err := codec.ParseOtherRun(payload)
	if err != nil || !r.sessions.hasMember(other.Member) {
		return err
	}
	now := time.Now()
	asked := now.Add(min(other.Sent-uptime(), 0))
	heard := sighting{id: other.ID, addr: other.Addr, witness: r.nameOf(from), first: now.Add(-other.First), last: asked.Add(-other.Last)}
	r.mu.Lock()
	defer r.mu.Unlock()
	*r.find(other.Member, heard) = heard
	return nil
}

func (r *runs) nameOf(k record.PublicKey) string {
	return cmp.Or(r.replica.Rights().Alias(k), k.String())
}

// doubles returns the message of the alarm about members that run twice, or "" if none does.
func (r *runs) doubles(now time.Time) string {
	var found []string
	for k, places := range r.overlapping(now) {
		found = append(found, fmt.Sprintf("%s runs in %d places: at %s", r.nameOf(k), len(places), strings.Join(places, " and ")))
	}
	slices.Sort(found)
	return strings.Join(found, "; ")
}

// overlapping forgets old sightings, and returns the places of the runs that lived beside another one.
func (r *runs) overlapping(now time.Time) map[record.PublicKey][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	places := map[record.PublicKey][]string{}
	for k, all := range r.seen {
		all = slices.DeleteFunc(all, func(a *sighting) bool { return now.Sub(a.last) > runsKept })
		r.seen[k] = all
		if len(all) == 0 {
			delete(r.seen, k)
		}
		var listed []codec.RunID // several members may have seen one
		for _, a := range all {
			if slices.ContainsFunc(all, a.overlaps) && !slices.Contains(listed, a.id) {
				listed = append(listed, a.id)
				places[k] = append(places[k], a.place())
			}
		}
	}
	return places
}
