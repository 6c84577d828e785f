package p2p

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/firstsync"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/dial"
	"syncagent/p2p/internal/nethost"
)

const (
	foundAfter  = 5 * time.Second // members dial a bootstrap address that does not answer more often
	surveyFirst = time.Second     // between two surveys; later a tenth of the time that has passed, up to foundAfter
	busyRest    = 6               // times as long as a survey of busy hosts took: the longest pause after it
)

// founder looks for the network while this host knows of none, and founds it if there is none. Founding declares an empty store to be
// the truth, so all of this has to hold:
//
//   - This host is a bootstrap host: the members of a network would have dialled it by now. It knows that if it finds its own key at one
//     of the addresses, or another host without a network has dialled it.
//   - Every host that takes a connection at a bootstrap address, has called or is connected says that it has no network either.
//   - For foundAfter, each bootstrap name has resolved or is known not to exist, and the kernel has had a route to another bootstrap
//     host, if there is one. Otherwise this host is *blind*, and silence says nothing.
//   - Options.FoundingBar has no objection.
//
// Its goroutine is run. Its state is atomic.
type founder struct {
	self       record.PublicKey
	stages     stages
	admission  *admission
	handshaker *handshaker
	gate       *gater
	sessions   *sessionTable
	waiting    *waitingHosts
	dialer     *dial.Dialer
	net        network.Network
	log        *slog.Logger
	bar        func() string // Options.FoundingBar

	wake  pause.Signal // a survey is due
	named atomic.Bool  // the bootstrap addresses have the peer ID of this host, or there are none
	last  atomic.Pointer[[]answer]

	blind        atomic.Pointer[string]    // see blindnessOf
	sightedSince atomic.Pointer[time.Time] // nil: it has never been blind
}

// answer is a host that has taken a connection at a bootstrap address.
type answer struct {
	addr string
	id   peer.ID // empty: it was too busy to say
}

// noteBootstrap notes that the bootstrap addresses have changed, and whether this host is known to be a bootstrap host without a look.
func (fo *founder) noteBootstrap(named bool) {
	fo.named.Store(named)
	fo.wake.Notify()
}

// lookAgain has the first survey begin at once: this host may have become a member.
func (fo *founder) lookAgain() {
	if fo.last.Load() == nil {
		fo.wake.Notify()
	}
}

func (fo *founder) run(ctx context.Context) {
	defer fo.gate.probesSuspended.Store(false)
	began := time.Now()
	var busy retry
	for ctx.Err() == nil && fo.stages.stage() == firstsync.Alone {
		next := time.Now().Add(min(max(surveyFirst, time.Since(began)/10), foundAfter))
		if fo.gate.joining.Load() {
			fo.gate.probesSuspended.Store(true) // until the outcome is known
		} else if !fo.admission.isMember() {
			fo.gate.probesSuspended.Store(false)
		}
		if fo.shouldSurvey() && !time.Now().Before(busy.after) {
			fo.look(ctx, began, &busy)
		}
		fo.wake.WaitOr(ctx, time.After(time.Until(next)))
	}
	if fo.stages.own != nil {
		fo.spareBootstrapHosts(ctx)
	}
}

// spareBootstrapHosts leaves the other bootstrap hosts alone during the first sync. It brings their keys and addresses.
func (fo *founder) spareBootstrapHosts(ctx context.Context) {
	end := time.Now().Add(nethost.DialTimeout) // the sync may be stuck
	if fo.handshaker.crowded.Load() {
		end = time.Now().Add(handshakeTime)
	}
	for again := true; again && len(fo.sessions.sorted()) > 0; {
		fo.gate.probesSuspended.Store(true)
		wasNew := fo.stages.isNew()
		again = pause.For(ctx, surveyFirst) && wasNew && time.Now().Before(end)
	}
}

// shouldSurvey reports whether a survey is the next step. A host that is no member asks by admission.joinLoop, and the first member that
// it connects to is about to say whether there is a network.
func (fo *founder) shouldSurvey() bool {
	if !fo.admission.isMember() || fo.gate.Paused() || fo.gate.joining.Load() {
		return false
	}
	connected := fo.sessions.sorted()
	return len(connected) != 1 || connected[0].peerStage() != firstsync.Unknown
}

// look makes a survey, and founds the network if it may. A host that was too busy gets ever more time: many new hosts that keep
// asking would leave it none for any of them.
func (fo *founder) look(ctx context.Context, began time.Time, busy *retry) {
	asked := time.Now()
	answers, allBusy := fo.askOneIfCrowded(ctx)
	if !allBusy {
		var trips []trip
		answers, trips = fo.survey(ctx, fo.gate.Bootstrap())
		if ctx.Err() != nil { // the lookups were cut short
			return
		}
		fo.noteBlindness(blindnessOf(trips))
		allBusy = len(answers) > 0 && !slices.ContainsFunc(answers, func(a answer) bool { return a.id != "" })
	}
	fo.last.Store(&answers)
	took := time.Since(asked)
	fo.gate.probesSuspended.Store(allBusy)
	fo.dialer.Wake()
	if allBusy {
		busy.failed(max(surveyFirst, took), max(foundAfter, busyRest*took))
		return
	}
	since := *cmp.Or(fo.sightedSince.Load(), &began)
	due := ctx.Err() == nil && time.Since(since) >= foundAfter && fo.blindness() == ""
	if due && fo.isCandidate() && fo.obstacle() == "" && fo.barred() == "" {
		fo.found()
	}
}

// noteBlindness takes the result of blindnessOf. When it ends, the members need their time to call.
func (fo *founder) noteBlindness(why string) {
	before := fo.blindness()
	fo.blind.Store(&why)
	switch {
	case why == before:
	case why == "":
		fo.sightedSince.Store(new(time.Now()))
	case fo.stages.stage() == firstsync.Alone:
		fo.log.Warn("this host founds no network while "+why, "hint", fo.howToFound())
	}
}

func (fo *founder) blindness() string { return *cmp.Or(fo.blind.Load(), new("")) }

func (fo *founder) howToFound() string {
	return "to found one on purpose: add " + fo.ownAddress() + " to bootstrap on this host, take the other addresses out until it is ready, and run syncagent reload"
}

func (fo *founder) found() {
	if fo.stages.arrive(firstsync.Alone) {
		fo.log.Info("network founded: this is a bootstrap host, and no member has answered or called", "other_new_hosts", len(fo.sessions.members()))
	}
}

// askOneIfCrowded meets the hosts at one bootstrap address if these hosts are slow. It reports whether that is enough for now: one
// of them may have a network.
func (fo *founder) askOneIfCrowded(ctx context.Context) (answers []answer, enough bool) {
	targets := shuffled(fo.gate.Bootstrap())
	if !fo.handshaker.crowded.Load() || len(targets) == 0 {
		return nil, false
	}
	answers, _ = fo.survey(ctx, targets[:1])
	return answers, slices.ContainsFunc(answers, func(a answer) bool { return !fo.hasNoNetwork(a.id) })
}

// survey meets the hosts at some bootstrap addresses.
func (fo *founder) survey(ctx context.Context, targets []peeraddr.Target) (answers []answer, trips []trip) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	ask := func(t peeraddr.Target, place string) {
		var err error
		id := fo.dialer.ConnectedAt(place)
		if !fo.gate.IsMember(id) || !slices.Contains(fo.answers(), answer{t.Text, id}) { // one handshake tells it that it is sought
			id, err = fo.admission.meet(ctx, t, place, fo.sessions.hasMember)
		}
		nobody := id == "" && errors.As(err, new(nethost.NobodyError))
		mu.Lock()
		defer mu.Unlock()
		trips = append(trips, trip{addr: t.Text, place: place, self: id == fo.self.PeerID(), noRoute: nobody && nethost.NoRoute(err)})
		if !nobody {
			answers = append(answers, answer{t.Text, id})
		}
	}
	for _, t := range targets {
		asking.Go(func() {
			places, err := fo.dialer.ResolveInEveryDomain(ctx, t.Addr) // the dialer reports a name that is not found
			if nethost.Unanswered(err) {
				mu.Lock()
				trips = append(trips, trip{addr: t.Text})
				mu.Unlock()
			}
			for _, place := range places {
				asking.Go(func() { ask(t, place) })
			}
		})
	}
	asking.Wait()
	return answers, trips
}

// answers returns those of the last survey.
func (fo *founder) answers() []answer { return *cmp.Or(fo.last.Load(), new([]answer)) }

// isCandidate reports whether this host is a bootstrap host with all that it takes to found a network.
func (fo *founder) isCandidate() bool {
	if !fo.admission.isMember() || fo.gate.Paused() {
		return false
	}
	if fo.stages.own.ExpectsMembers() { // only they can say that they have no values either
		return len(fo.sessions.members()) > 0
	}
	return fo.named.Load() || fo.handshaker.isSought()
}

// barred returns the objection of Options.FoundingBar. A host that expects members is a candidate only once it has found some.
func (fo *founder) barred() string {
	if fo.bar == nil || fo.stages.stage() != firstsync.Alone || fo.stages.own.ExpectsMembers() {
		return ""
	}
	return fo.bar()
}

func (fo *founder) hasNoNetwork(id peer.ID) bool {
	s := fo.sessions.of(id)
	return id == fo.self.PeerID() || s != nil && s.peerStage() == firstsync.Alone
}

// obstacle names a host that may have a network, or returns "".
func (fo *founder) obstacle() string {
	for _, a := range fo.answers() {
		switch {
		case a.id == "":
			return "bootstrap address " + a.addr + " takes connections, but is busy or paused, or is another program"
		case !fo.hasNoNetwork(a.id):
			return "bootstrap address " + a.addr + " answers, and has not let this host in yet"
		}
	}
	for _, caller := range fo.waiting.callers(foundAfter) {
		if !fo.hasNoNetwork(caller.Key.PeerID()) {
			return "the host at " + caller.Addr + " has called, and may be a member"
		}
	}
	for _, s := range fo.sessions.members() {
		if !fo.hasNoNetwork(s.id) {
			return s.id.String() + " has connected, and may have the values"
		}
	}
	return ""
}

// Outlook says how the first sync of this host is getting on.
func (n *Node) Outlook() firstsync.Outlook { return n.founder.outlook() }

func (fo *founder) outlook() (o firstsync.Outlook) {
	if !fo.gate.isOpen() {
		return o
	}
	stage, obstacle := fo.stages.stage(), fo.obstacle()
	connected := len(fo.sessions.members()) > 0
	o.Answered = connected || obstacle != "" || stage == firstsync.Synced
	blindness := fo.blindness()
	barred := ""
	if fo.isCandidate() {
		barred = fo.barred()
	}
	o.Founding = barred == "" && ((fo.isCandidate() && blindness == "") || (connected && stage == firstsync.Alone))
	o.Looking = stage == firstsync.Alone && fo.admission.isMember() && fo.last.Load() == nil
	o.Reached = fo.handshaker.greeted.Load()
	o.Lines = fo.dialer.Unanswered()
	switch {
	case stage == firstsync.Synced || !fo.admission.isMember():
	case fo.stages.awaitsClock():
		o.Founding = false
		o.Lines = append(o.Lines, "this host's clock is more than ten minutes behind that of its peers, so it would hide their values: set the clock that is wrong")
	case stage == firstsync.Joining && connected:
		o.Lines = append(o.Lines, "this host is fetching the values")
	case stage == firstsync.Joining:
		o.Lines = append(o.Lines, "this host has met the network before, and waits for one of its members")
	case obstacle != "":
		o.Lines = append(o.Lines, obstacle)
	case barred != "":
		o.Lines = append(o.Lines, barred)
	case blindness != "":
		o.Lines = append(o.Lines, "this host founds no network while "+blindness, fo.howToFound())
	case o.Founding:
		o.Lines = append(o.Lines, "a bootstrap host founds the network in a few seconds, unless a member shows up")
	case fo.stages.own.ExpectsMembers():
		o.Lines = append(o.Lines, "this host has an empty store, and waits for one of the other members in policy.txt; if none is left, restore a backup, "+
			"or begin without values: remove the file first-sync in data_dir, and restart the agent")
	default:
		o.Lines = append(o.Lines, "only a bootstrap host founds a network; if this is the first one and cannot reach its own address, as behind NAT: "+
			"add "+fo.ownAddress()+" to bootstrap on this host only, and run syncagent reload")
	}
	return o
}

// ownAddress returns a bootstrap address at which this host would find itself.
func (fo *founder) ownAddress() string {
	byTCP, _ := peeraddr.ByTransport(fo.net.ListenAddresses())
	if len(byTCP) == 0 {
		return "an address for TCP to listen and"
	}
	a := slices.MinFunc(byTCP, ma.Multiaddr.Compare) // IPv4 first
	host := a[0].Value()
	if manet.IsIPUnspecified(a) {
		host = "localhost"
	}
	return net.JoinHostPort(host, a[1].Value())
}
