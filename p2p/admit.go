package p2p

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/peeraddr"
	"syncagent/p2p/internal/pending"
)

const (
	joinRetry      = 3 * time.Second  // how often a host that is no member looks for members, until one has its name
	joinAgain      = time.Minute      // and then
	joinHandshakes = 8                // so many are to have it: others at the bootstrap addresses may be no members either
	offerRetry     = time.Minute      // how often a peer that still refuses is asked again
	offerEvery     = time.Second      // how often hosts that refuse are looked for
	absentEvery    = 10 * time.Second // how often one host is tried that was away for too long
	maxAbsent      = 256              // such hosts whose addresses are kept
)

const (
	// AlarmRefused says that members refuse this host although they were shown its policy.
	AlarmRefused = "refused"
	// AlarmInvitation says that members do not take this host's invitation.
	AlarmInvitation = "invitation"
)

// admission handles hosts that are no members, or that others take for none: this host as well as its peers. It starts the handshake
// of strangers (admit_handshake.go) in three cases: while this host is no member, when members keep refusing it, and when another
// host may have been away for too long.
//
// Its goroutines are joinLoop, offerLoop and absentLoop, one for each case; libp2p calls handshakeAsMember. Only pending has a lock.
type admission struct {
	n       *Node
	pending *pending.Hosts
}

func newAdmission(n *Node) *admission { return &admission{n: n, pending: pending.New()} }

// joinLoop makes handshakes with members for as long as this host is none. They learn its name, and take its invitation if it has one.
func (ad *admission) joinLoop(ctx context.Context) {
	var next time.Time
	var refusal string // the message of the alarm
	for delay := joinRetry / 3; pause.For(ctx, delay); delay = joinRetry {
		raised := refusal != ""
		if !ad.n.replica.Rights().Member(ad.n.self) && !ad.n.Paused() && !time.Now().Before(next) {
			next, refusal = ad.join(ctx)
		}
		if ad.n.replica.Rights().Member(ad.n.self) { // by a handshake, or an admin has admitted it
			next, refusal = time.Time{}, ""
		}
		if raised || refusal != "" {
			ad.n.o.Alarm(AlarmInvitation, refusal)
		}
	}
}

// join makes handshakes at the bootstrap addresses. It returns when to do so again, and why the invitation was not taken.
func (ad *admission) join(ctx context.Context) (next time.Time, refusal string) {
	targets := ad.n.gate.bootstrap()
	rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	met := 0
	for _, t := range targets {
		err := ad.handshakeWith(ctx, t.ID, t.Addr)
		if ad.n.replica.Rights().Member(ad.n.self) {
			ad.n.dialer.Wake()
			break
		}
		ad.n.log.Debug("still no member", "addr", t.Text, "err", err)
		if why, ok := errors.AsType[notTakenError](err); ok {
			refusal = t.Text + ": " + why.Error()
		}
		if err == nil || errors.Is(err, errOlderPeer) || refusal != "" {
			next = time.Now().Add(joinAgain)
		}
		if err == nil {
			met++
		}
		if met == joinHandshakes {
			break
		}
	}
	return next, refusal
}

// offerLoop shows the policy in force to members that keep refusing this host, and raises an alarm about those that still do.
func (ad *admission) offerLoop(ctx context.Context) {
	shown := map[peer.ID]time.Time{}
	closed := map[peer.ID]bool{}  // peers that talk to nobody now: they are paused, or stop
	alarms := map[string]string{} // by code
	var untaken notTakenError     // why they do not take the invitation of this host, which takes itself for a member
	for pause.For(ctx, offerEvery) {
		var refuse []string
		for _, p := range ad.n.gate.refusing() {
			isGone := ad.n.gate.role(p) != member && slices.Contains(ad.absentPeers(), p)
			if ad.n.gate.role(p) != member && !isGone || ad.n.session(p) != nil {
				continue
			}
			if last, before := shown[p]; before {
				if !closed[p] {
					refuse = append(refuse, p.String())
				}
				if time.Since(last) < offerRetry {
					continue
				}
			}
			shown[p] = time.Now()
			err := ad.offerPolicy(ctx, p)
			closed[p] = errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
			if err != nil {
				ad.n.log.Debug("policy not shown", "peer", p, "err", err)
				if !errors.As(err, &untaken) && isGone {
					ad.n.gate.resetHangUps(p) // it is off
				}
				continue
			}
			untaken = ""
			// It may let this host in now, or has done so meanwhile.
			ad.n.gate.setHangUps(p, func(count int) int { return min(count, hangUpsToLog-1) })
			ad.n.dialer.Wake()
		}
		slices.Sort(refuse)
		now := map[string]string{}
		switch {
		case len(refuse) == 0:
		case untaken != "":
			now[AlarmInvitation] = "members refuse this host: " + untaken.Error()
		case ad.n.replica.Rights().Member(ad.n.self): // a host that knows it was retired has another alarm
			now[AlarmRefused] = "these members refuse this host, although its policy names them: " + strings.Join(refuse, ", ")
		}
		for _, code := range []string{AlarmRefused, AlarmInvitation} {
			if now[code] != alarms[code] {
				ad.n.o.Alarm(code, now[code])
			}
		}
		alarms = now
	}
}

// absentLoop shows this host to those that were away for too long. After a long cut each side takes the hosts of the other one for gone,
// and dials none of them.
func (ad *admission) absentLoop(ctx context.Context) {
	for pause.For(ctx, jittered(absentEvery)) {
		absent := slices.DeleteFunc(ad.absentPeers(), func(p peer.ID) bool {
			r, known := ad.n.book.Get(p)
			return !known || len(r.Addrs) == 0
		})
		if len(absent) == 0 || !ad.n.replica.Rights().Member(ad.n.self) {
			continue
		}
		p := absent[rand.IntN(len(absent))]
		err := ad.offerPolicy(ctx, p)
		if errors.As(err, new(notTakenError)) {
			ad.n.gate.setHangUps(p, func(count int) int { return max(count, hangUpsToLog) })
		}
		ad.n.log.Debug("looked for a host that was away for long", "peer", p, "err", err)
	}
}

// absentPeers returns the hosts that may come back after they were away for too long.
func (ad *admission) absentPeers() (peers []peer.ID) {
	rights, ok := ad.n.replica.Rights().(interface{ Absent() []record.PublicKey }) // no part of record.Rights, which others implement, too
	if !ok {
		return nil
	}
	all := rights.Absent() // the last to go comes first
	for _, k := range all[:min(len(all), maxAbsent)] {
		peers = append(peers, k.PeerID())
	}
	return peers
}

// offerPolicy exchanges policies with a peer that refuses this host.
func (ad *admission) offerPolicy(ctx context.Context, p peer.ID) error {
	known, _ := ad.n.book.Get(p)
	addrs := slices.Clip(known.Addrs)
	for _, t := range ad.n.gate.bootstrap() {
		if t.ID == p || t.ID == "" {
			addrs = append(addrs, t.Addr)
		}
	}
	err := fmt.Errorf("%s has no address for TCP", p)
	for _, a := range addrs {
		if peeraddr.Transport(a) != "tcp" {
			continue
		}
		err = ad.handshakeWith(ctx, p, a)
		if err == nil {
			return nil
		}
	}
	return err
}
