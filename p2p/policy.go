package p2p

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

const (
	policyEvery = 30 * time.Second // exchanges with a bootstrap peer, which sends no hints, and with a member whose texts stay others
	policyRetry = 500 * time.Millisecond
	policyWait  = time.Second // after that, a slow neighbour does not hold up the next one
)

// policyExchange brings policy texts to all peers. In a large network a new policy would reach each host from all its neighbours at
// once. So members first send each other a digest of their texts, and each fetches what it lacks from one neighbour at a time.
//
// Its goroutines are one exchangeLoop for each session, and those of the streams that it serves. It has no lock besides exchanging.
type policyExchange struct {
	self    record.PublicKey
	open    opener
	limits  *limits.Members
	replica Replica
	log     *slog.Logger
	lines   *logLimiter

	exchanging limits.Semaphore // held during an exchange with a member that has other texts
	changes    atomic.Int64     // calls of noteChange
	textsNow   atomic.Pointer[textsDigest]
	// removedBy has the members that have shown the policy which removes this host, with its serial. They answer no question any more,
	// so this is their only confirmation of a policy that was made here.
	removedBy sync.Map
}

// noteChange notes that the replica may have other texts.
func (px *policyExchange) noteChange() { px.changes.Add(1) }

// confirmsRemoval reports whether a member has shown the policy with this serial, which removes this host.
func (px *policyExchange) confirmsRemoval(member record.PublicKey, serial uint64) bool {
	shown, _ := px.removedBy.Load(member)
	return shown == serial
}

// textsDigest is a digest of the policy texts that the replica has.
type textsDigest struct {
	changes int64 // of the texts, up to which it counts
	sum     [32]byte
}

// texts returns the digest of our policy texts.
func (px *policyExchange) texts() [32]byte {
	changes := px.changes.Load()
	if known := px.textsNow.Load(); known != nil && known.changes == changes {
		return known.sum
	}
	all := sha256.New() // also of those that a list for an exchange has no room for
	for _, text := range px.replica.Policies() {
		h := sha256.Sum256(text)
		all.Write(h[:])
	}
	sum := [32]byte(all.Sum(nil))
	px.textsNow.Store(&textsDigest{changes, sum})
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

// noteTaken notes a text of the peer that the replica has accepted, whether or not it keeps it. Earlier releases keep every text since
// their first revocation, and would send them all again in each exchange.
func (s *session) noteTaken(text []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.takenTexts) < codec.MaxHaves {
		s.takenTexts = append(s.takenTexts, sha256.Sum256(text))
	}
}

// haves lists the texts that the peer need not send.
func (s *session) haves(ours [][]byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return codec.EncodeHaves(ours, s.takenTexts...)
}

// exchangeLoop exchanges policies with a peer when it connects, and when it has other texts. If the peer sends no digest of its
// texts, they are exchanged whenever ours change.
func (px *policyExchange) exchangeLoop(ctx context.Context, s *session) {
	var last lastExchange
	var periodic <-chan time.Time
	switch {
	case s.role != member:
		periodic = time.Tick(policyEvery)
	case s.further: // however busy it is
		s.policySignal.WaitOr(ctx, time.After(policyEvery))
	default:
		s.policySignal.WaitOr(ctx, time.After(policyWait)) // most have the same texts, and say so at once
	}
	for ctx.Err() == nil {
		if err := px.exchangeIfDue(ctx, s, &last); err != nil && ctx.Err() == nil {
			px.log.Debug("policies not exchanged", "peer", s.id, "err", err)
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
func (px *policyExchange) exchangeIfDue(ctx context.Context, s *session, last *lastExchange) error {
	if _, known := s.peerTexts(); !known {
		return px.exchange(ctx, s)
	}
	waiting, cancel := context.WithTimeout(ctx, policyWait)
	defer cancel()
	if px.exchanging.Enter(waiting) == nil {
		defer px.exchanging.Leave()
	}
	theirs, _ := s.peerTexts()
	ours := px.texts()
	justTried := last.ours == ours && last.theirs == theirs && time.Since(last.ended) < policyEvery
	if theirs == ours || justTried {
		return nil
	}
	err := px.exchange(ctx, s)
	if err == nil {
		*last = lastExchange{ours, theirs, time.Now()}
	}
	return err
}

// exchange fetches the texts that we lack and sends those that the peer lacks.
func (px *policyExchange) exchange(ctx context.Context, s *session) (err error) {
	f, done, err := px.open(ctx, s, protoPolicy)
	if err != nil {
		return err
	}
	defer func() { done(err) }()
	return px.exchangeOn(ctx, s, f)
}

func (px *policyExchange) exchangeOn(ctx context.Context, s *session, f *codec.Conn) error {
	if err := f.Write(codec.FrameHave, s.haves(px.replica.Policies())); err != nil {
		return err
	}
	theirs, err := px.readPolicies(ctx, s, f)
	if err != nil {
		return err
	}
	return px.sendPolicies(f, theirs)
}

// serve answers an exchange that the peer began.
func (px *policyExchange) serve(ctx context.Context, s *session, f *codec.Conn) error {
	theirs, err := px.readPolicies(ctx, s, f)
	if err != nil {
		return err
	}
	ours := px.replica.Policies()
	if err := px.sendPolicies(f, theirs); err != nil {
		return err
	}
	if err := f.Write(codec.FrameHave, s.haves(ours)); err != nil {
		return err
	}
	_, err = px.readPolicies(ctx, s, f)
	return err
}

// readPolicies offers the peer's texts to the replica, until the peer lists what it has or ends the stream. When the peer has
// used up its limit, the rest is left for the next exchange: the highest text came first, and ours must not wait behind the others.
func (px *policyExchange) readPolicies(ctx context.Context, s *session, f *codec.Conn) ([][32]byte, error) {
	var delay time.Duration
	for range codec.MaxHaves {
		kind, payload, err := f.Read(limits.Frame)
		if err != nil {
			return nil, err
		}
		switch kind {
		case codec.FrameHave:
			theirs, err := codec.ParseHaves(payload)
			px.noteRemoval(s, theirs)
			return theirs, err
		case codec.FramePolicy:
			if delay > 0 {
				continue
			}
			delay = px.limits.Of(s.id).ReservePolicy()
			if delay > 0 {
				pause.For(ctx, delay)
			}
			err := px.replica.OfferPolicy(ctx, s.key, payload)
			if err == nil {
				s.noteTaken(payload)
			} else if ctx.Err() == nil {
				px.lines.warn(aboutPolicy, s.id, "policy from a peer not taken", "err", err)
			}
		}
	}
	return nil, codec.Invalidf("too many policies")
}

// noteRemoval notes that a member has the policy in force, if this host is no member by it. Theirs are the texts that the member has.
func (px *policyExchange) noteRemoval(s *session, theirs [][32]byte) {
	rights := px.replica.Rights()
	if rights.Member(px.self) || !rights.Member(s.key) {
		return
	}
	if ours := px.replica.Policies(); len(ours) > 0 && slices.Contains(theirs, sha256.Sum256(ours[0])) {
		px.removedBy.Store(s.key, rights.Serial())
	}
}

func (px *policyExchange) sendPolicies(f *codec.Conn, theirs [][32]byte) error {
	for _, text := range px.replica.Policies() {
		if slices.Contains(theirs, sha256.Sum256(text)) {
			continue
		}
		payload := codec.Compress(text)
		if len(text) > codec.MaxPolicyText || len(payload) > codec.MaxFrame {
			px.log.Warn("policy is too large to be sent", "bytes", len(text))
			continue
		}
		if err := f.Write(codec.FramePolicy, payload); err != nil {
			return err
		}
	}
	return nil
}
