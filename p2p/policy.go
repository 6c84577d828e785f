package p2p

import (
	"context"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"time"

	"syncagent/internal/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// In a large network a new policy would reach each host from all its neighbours at once. So members first tell each other by a
// digest which texts they have, and each fetches what it lacks from one neighbour at a time.

const (
	policyEvery = 30 * time.Second // exchanges with a bootstrap peer, which sends no hints, and with a member whose texts stay others
	policyRetry = 500 * time.Millisecond
	policyWait  = time.Second // after that, a slow neighbour does not hold up the next one
)

// textsDigest is a digest of the policy texts that the replica has.
type textsDigest struct {
	changes int64 // of the texts, up to which it counts
	sum     [32]byte
}

// texts returns the digest of our policy texts.
func (n *Node) texts() [32]byte {
	changes := n.policyChanges.Load()
	if known := n.textsNow.Load(); known != nil && known.changes == changes {
		return known.sum
	}
	all := sha256.New() // also of those that a list for an exchange has no room for
	for _, text := range n.replica.Policies() {
		h := sha256.Sum256(text)
		all.Write(h[:])
	}
	sum := [32]byte(all.Sum(nil))
	n.textsNow.Store(&textsDigest{changes, sum})
	return sum
}

// noteTexts takes the digest of a peer's policy texts.
func (s *session) noteTexts(payload []byte) error {
	if len(payload) != 32 {
		return codec.Invalidf("digest of policies of %d bytes", len(payload))
	}
	s.mu.Lock()
	s.texts = [32]byte(payload)
	s.mu.Unlock()
	s.policySignal.Notify()
	return nil
}

// peerTexts returns the digest of a peer's policy texts, and whether the peer has sent one.
func (s *session) peerTexts() (texts [32]byte, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.texts, s.texts != [32]byte{}
}

// policyLoop applies a change of the policy, the bootstrap list or the pause to the connections.
func (n *Node) policyLoop(ctx context.Context) {
	for n.policySignal.Wait(ctx) {
		n.reconcile(ctx)
		n.mu.Lock()
		for _, s := range n.sessions {
			if _, known := s.peerTexts(); !known {
				s.policySignal.Notify()
			}
			s.hintSignal.Notify() // a hint has the serial of our policy, and the digest of the texts
		}
		n.mu.Unlock()
		n.dialSignal.Notify()
	}
}

// reconcile closes the connections of peers whose role changed, and makes missing sessions. A peer that became a member has
// to connect anew, too: gossipsub asks only once whether it may trust a peer.
func (n *Node) reconcile(ctx context.Context) {
	n.reconciling.Lock()
	defer n.reconciling.Unlock()
	var changed, removed []*session
	n.mu.Lock()
	for id, s := range n.sessions {
		if n.gate.role(id) != s.role {
			delete(n.sessions, id) // a second connection may come up while we close the first
			if n.beginRemoval(s) {
				removed = append(removed, s)
			} else {
				changed = append(changed, s)
			}
		}
	}
	n.mu.Unlock()
	for _, s := range changed {
		s.cancel()
		n.log.Info("role of a peer changed, connection closed", "peer", s.id, "member", n.gate.role(s.id) == member)
		n.closePeer(s.id)
	}
	for _, s := range removed {
		s.cancel()
		n.log.Info("peer is no member any more, connection is closed", "peer", s.id)
		n.resetStreams(s.id)
		go func() {
			defer n.handlers.Done()
			n.removeMember(ctx, s)
		}()
	}
	for _, id := range n.host.Network().Peers() {
		n.connected(ctx, id)
	}
}

// exchangeLoop exchanges policies with a peer when it connects, and when it has other texts. If the peer sends no digest of its
// texts, they are exchanged whenever ours change.
func (n *Node) exchangeLoop(ctx context.Context, s *session) {
	var last lastExchange
	var periodic <-chan time.Time
	if s.role == member {
		s.policySignal.WaitOr(ctx, time.After(policyWait)) // most have the same texts, and say so at once
	} else {
		periodic = time.Tick(policyEvery)
	}
	for ctx.Err() == nil {
		if err := n.exchangeIfDue(ctx, s, &last); err != nil && ctx.Err() == nil {
			n.log.Debug("policies not exchanged", "peer", s.id, "err", err)
			pause.For(ctx, policyRetry+rand.N(policyRetry))
			continue
		}
		s.policySignal.WaitOr(ctx, periodic)
	}
}

// lastExchange holds both digests from the previous exchange of policies, so that one that changed nothing is not repeated at once.
// A side may never accept a text from the other, or may have failed to store it.
type lastExchange struct {
	ours, theirs [32]byte
	ended        time.Time
}

// exchangeIfDue exchanges policies with a peer unless both have the same. It first waits for an exchange with another peer, which
// may bring the same texts.
func (n *Node) exchangeIfDue(ctx context.Context, s *session, last *lastExchange) error {
	if _, known := s.peerTexts(); !known {
		return n.exchange(ctx, s)
	}
	waiting, cancel := context.WithTimeout(ctx, policyWait)
	defer cancel()
	if n.exchanging.Enter(waiting) == nil {
		defer n.exchanging.Leave()
	}
	theirs, _ := s.peerTexts()
	ours := n.texts()
	if theirs == ours || last.ours == ours && last.theirs == theirs && time.Since(last.ended) < policyEvery {
		return nil
	}
	err := n.exchange(ctx, s)
	if err == nil {
		*last = lastExchange{ours, theirs, time.Now()}
	}
	return err
}

// exchange fetches the texts that we lack and sends those that the peer lacks.
func (n *Node) exchange(ctx context.Context, s *session) (err error) {
	f, done, err := n.openStream(ctx, s, protoPolicy)
	if err != nil {
		return err
	}
	defer func() { done(err) }()
	return n.exchangeOn(ctx, s, f)
}

func (n *Node) exchangeOn(ctx context.Context, s *session, f *codec.Conn) error {
	if err := f.Write(codec.FrameHave, codec.EncodeHaves(n.replica.Policies())); err != nil {
		return err
	}
	theirs, err := n.readPolicies(ctx, s, f)
	if err != nil {
		return err
	}
	return n.sendPolicies(f, theirs)
}

// servePolicy answers an exchange that the peer began.
func (n *Node) servePolicy(ctx context.Context, s *session, f *codec.Conn) error {
	theirs, err := n.readPolicies(ctx, s, f)
	if err != nil {
		return err
	}
	ours := n.replica.Policies()
	if err := n.sendPolicies(f, theirs); err != nil {
		return err
	}
	if err := f.Write(codec.FrameHave, codec.EncodeHaves(ours)); err != nil {
		return err
	}
	_, err = n.readPolicies(ctx, s, f)
	return err
}

// readPolicies offers the peer's texts to the replica, until the peer lists what it has or ends the stream.
func (n *Node) readPolicies(ctx context.Context, s *session, f *codec.Conn) ([][32]byte, error) {
	for range codec.MaxHaves {
		kind, payload, err := f.Read(limits.Frame)
		if err != nil {
			return nil, err
		}
		switch kind {
		case codec.FrameHave:
			return codec.ParseHaves(payload)
		case codec.FramePolicy:
			if delay := n.limits.Of(s.id).ReservePolicy(); delay > 0 {
				pause.For(ctx, delay)
			}
			if err := n.replica.OfferPolicy(ctx, s.key, payload); err != nil && ctx.Err() == nil && n.lines.allow(aboutPolicy, s.id) {
				n.log.Warn("policy from a peer not taken", "peer", s.id, "err", err)
			}
		}
	}
	return nil, codec.Invalidf("too many policies")
}

func (n *Node) sendPolicies(f *codec.Conn, theirs [][32]byte) error {
	for _, text := range n.replica.Policies() {
		if slices.Contains(theirs, sha256.Sum256(text)) {
			continue
		}
		payload := codec.Compress(text)
		if len(text) > codec.MaxPolicyText || len(payload) > codec.MaxFrame {
			n.log.Warn("policy is too large to be sent", "bytes", len(text))
			continue
		}
		if err := f.Write(codec.FramePolicy, payload); err != nil {
			return err
		}
	}
	return nil
}
