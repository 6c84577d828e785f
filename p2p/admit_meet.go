package p2p

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/alarmcode"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/nethost"
)

// A network with a permanent invitation needs no founder: a host that reaches nobody takes the first policy, and admits itself. Any
// bootstrap host may found the network (admit_found.go). So several parts may form,
// whose hosts are strangers to each other. One handshake between two of them admits each to the other's part,
// and sync brings the admissions of all the rest. Every part has a host at a bootstrap address, so members look there.

const (
	meetFirst  = time.Second     // the time between two looks at an address doubles from this
	meetSilent = 4 * time.Second // up to this while nobody answers there, so that parts merge soon after a cut
	meetSeldom = time.Minute     // and otherwise up to this
)

// Join shows the invitation of this host at the bootstrap addresses, until it is a member, all were asked, or ctx ends. It reports
// whether a member has refused the invitation. A handshake with a busy host goes on after that: a new one would cost it more.
func (n *Node) Join(ctx context.Context) (refused bool) {
	n.gate.joining.Store(true)
	outcome := make(chan bool, 1)
	select {
	case n.joins <- outcome:
	case <-ctx.Done():
		n.gate.joining.Store(false)
		return false
	}
	select {
	case refused = <-outcome:
	case <-ctx.Done():
	}
	return refused
}

// serveJoins does the work of Join.
func (n *Node) serveJoins(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case outcome := <-n.joins:
			_, refusal := n.admission.join(ctx)
			n.gate.joining.Store(false)
			n.founder.lookAgain()
			outcome <- refusal != ""
		}
	}
}

// meeting is the state of the search at one bootstrap address.
type meeting struct {
	began   time.Time
	delay   time.Duration
	next    time.Time
	refusal string  // by a host there, at the last look
	members int     // that this host knew then
	peer    peer.ID // that the dialer had found there then
}

// schedule sets the time of the next look.
func (m *meeting) schedule(answered bool, now time.Time) {
	most := meetSilent
	if answered {
		most = meetSeldom
	}
	m.delay = min(max(2*m.delay, meetFirst), most)
	m.next = now.Add(m.delay)
}

// due reports whether to look again. A refusal may be over as soon as this host learns of another member. Another peer at the
// address may be a host that was reinstalled, and has to be met before it founds a network.
func (m *meeting) due(now time.Time, members int, found peer.ID) bool {
	return !now.Before(m.next) || found != m.peer || m.refusal != "" && members != m.members
}

// meetLoop looks for other parts of the network, and raises an alarm about one that refuses this host.
func (ad *admission) meetLoop(ctx context.Context) {
	meetings := map[string]*meeting{} // by address
	report := ad.alarm.onChange(alarmcode.Invitation)
	for range pause.Beats(ctx, meetFirst) {
		present := map[string]*meeting{}
		var looking sync.WaitGroup
		targets := ad.targetsToMeet()
		for _, t := range targets {
			members := ad.replica.Rights().MemberCount()
			if present[t.Text] != nil { // the list has it twice
				continue
			}
			m := cmp.Or(meetings[t.Text], &meeting{began: time.Now()})
			present[t.Text] = m
			if m.due(time.Now(), members, t.Peer()) {
				m.members = members
				m.peer = t.Peer()
				looking.Go(func() { ad.meetAt(ctx, t, m) })
			}
		}
		looking.Wait()
		meetings = present
		refusal := ""
		for _, t := range targets {
			refusal = cmp.Or(refusal, meetings[t.Text].refusal)
		}
		report(refusal)
	}
}

// targetsToMeet returns the bootstrap addresses if this host is a member of a network that may have several parts.
func (ad *admission) targetsToMeet() (targets []peeraddr.Target) {
	rights := ad.replica.Rights()
	mayHaveParts := rights.InvitesPermanently()
	if !mayHaveParts || !rights.Member(ad.self) || ad.gate.Paused() {
		return nil
	}
	if ad.handshaker.isAlone() || !ad.gate.mayProbe() { // the founder looks
		return nil
	}
	for _, t := range ad.gate.Bootstrap() {
		if peeraddr.Transport(t.Addr) == "tcp" {
			targets = append(targets, t)
		}
	}
	return targets
}

// meetAt looks at the hosts behind one address, and notes the outcome in m.
func (ad *admission) meetAt(ctx context.Context, t peeraddr.Target, m *meeting) {
	ctx, cancel := context.WithTimeout(ctx, nethost.DialTimeout)
	defer cancel()
	places, _ := ad.dialer.Resolve(ctx, t.Addr) // the dialer reports a name that is not found
	m.refusal = ""
	s := ad.sessions.of(t.Peer())
	connected := s != nil && s.role == member
	untried := t.Peer() == "" && !ad.dialer.HasTried(t)
	loaded := ad.rush.lasts() || ad.dialer.Busy()
	// The dialer of a large network finds out at its own pace whether a stranger is there, or a member that does not know this host.
	paced := ad.isPartial() && ad.gate.RefusingSince(t.Peer()).IsZero()
	early := m.delay < meetSilent || loaded || untried || paced
	aboutTo := early && len(ad.sessions.sorted()) > 0 && (t.Peer() == "" || ad.gate.IsMember(t.Peer())) // the dialer is at it
	if (connected || aboutTo) && len(places) == 1 {
		m.schedule(connected || !paced, time.Now())
		return
	}
	// A handshake makes both hosts publish a block. So a known member gets none until the dialer has tried this address.
	isMet := ad.sessions.hasMember
	if !ad.dialer.HasTried(t) && time.Since(m.began) < nethost.DialTimeout {
		isMet = ad.replica.Rights().Member
	}
	outcomes := make([]error, len(places))
	var asking sync.WaitGroup
	for i, place := range places {
		if !ad.gate.IsMember(ad.dialer.ConnectedAt(place)) {
			asking.Go(func() { _, outcomes[i] = ad.meet(ctx, t, place, isMet) })
		}
	}
	asking.Wait()
	answers := 0
	for i, err := range outcomes {
		why, refused := errors.AsType[notTakenError](err)
		_, unproven := errors.AsType[unprovenError](err)
		if refused {
			m.refusal = t.Text + " refuses this host, so the two do not replicate: " + why.Error()
		}
		busy := errors.Is(err, os.ErrDeadlineExceeded) && !errors.As(err, new(nethost.NobodyError))
		if err == nil || busy || refused || unproven {
			answers++
		}
		ad.log.Debug("looked for another part of the network", "addr", places[i], "err", err)
	}
	m.schedule(answers > 0, time.Now())
}

// meet makes the handshake of strangers with the host at one IP address and port, unless isMet holds for its key. Then it connects:
// the dialer has no address of that host yet, and is content with any one host behind a name.
// It returns who has answered, also with an error.
func (ad *admission) meet(ctx context.Context, t peeraddr.Target, place string, isMet func(record.PublicKey) bool) (peer.ID, error) {
	at, err := peeraddr.ParseBootstrap(place)
	if err != nil {
		return "", err
	}
	asking, cancel := context.WithTimeout(ctx, nethost.DialTimeout)
	defer cancel()
	s, hangUp, err := ad.handshaker.connect(asking, place)
	if err != nil {
		return "", err
	}
	defer hangUp()
	id := s.RemotePeer()
	key, err := record.PublicKeyOf(id)
	unwanted := t.ID != "" && id != t.ID
	alreadyMet := key == ad.self || isMet(key)
	if err != nil || unwanted || alreadyMet {
		return id, err
	}
	wasMember := ad.gate.IsMember(id)
	if err := ad.handshaker.asStranger(asking, s); err != nil || !ad.gate.IsMember(id) {
		return id, err
	}
	if !wasMember && !ad.handshaker.isNew() { // only now may it have the policy, without which it may take this host for a stranger
		if err := ad.handshakeAgain(ctx, id, at.Addr); err != nil {
			return id, err
		}
	}
	ad.gate.resetHangUps(id)
	return id, ad.dialer.ConnectAt(ctx, id, at.Addr)
}
