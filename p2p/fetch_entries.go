package p2p

import (
	"context"
	"errors"
	"slices"
	"time"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

const (
	gossipGrace   = 200 * time.Millisecond // for entries that come unasked: pushed, or in the message
	fetchEvery    = time.Second            // look for wants again, also without a notification
	fetchRetryMin = time.Second            // back-off after a peer had none of the entries
	fetchRetryMax = 5 * time.Second
	wantsAtOnce   = 128
	serveAtOnce   = 8 // wants handed to the replica at a time: up to 2 MiB of entries
	fetchRounds   = 100000
	originHeadway = 20 * time.Millisecond // peers with fresh blocks of their own are asked so much earlier than others
	recentGossip  = 2 * time.Second       // such blocks are fresh for so long
)

// wantsLoop has the peers asked for entries: first those whose own blocks came by gossip just now, then all.
func (n *Node) wantsLoop(ctx context.Context) {
	tick := time.NewTicker(fetchEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if _, settled := n.replica.View(); settled {
				continue
			}
		case <-n.wantsSignal:
			for _, s := range n.publishers() {
				s.chunkSignal.Notify() // chunks never come unasked
			}
			if !pause.For(ctx, gossipGrace) {
				return
			}
			for _, s := range n.publishers() {
				s.fetchSignal.Notify()
			}
			if !pause.For(ctx, originHeadway) {
				return
			}
		}
		for _, s := range n.members() {
			s.fetchSignal.Notify()
			s.chunkSignal.Notify()
		}
	}
}

// publishers returns the connected members whose own blocks came just now.
func (n *Node) publishers() []*session {
	return slices.DeleteFunc(n.members(), func(s *session) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return time.Since(s.lastFresh) >= recentGossip
	})
}

// fetches asks one peer for entries whenever its signal is notified.
func (n *Node) fetches(ctx context.Context, s *session) {
	for s.fetchSignal.Wait(ctx) {
		s.mu.Lock()
		early := time.Until(s.fetchRetry.after)
		s.mu.Unlock()
		if early > 0 && !pause.For(ctx, early) { // not skipped: the notification may be for wants that came since
			return
		}
		wants := n.replica.Wants(s.key, wantsAtOnce)
		if len(wants) == 0 {
			continue
		}
		found, err := n.fetch(ctx, s, wants)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			n.log.Debug("entries not fetched", "peer", s.id, "err", err)
		}
		s.mu.Lock()
		if found && err == nil {
			s.fetchRetry.failures = 0
		} else {
			s.fetchRetry.failed(fetchRetryMin, fetchRetryMax)
		}
		s.mu.Unlock()
	}
}

// fetch asks one peer for these entries, and for more as long as any are wanted and it has some of them.
func (n *Node) fetch(ctx context.Context, s *session, wants []record.Want) (found bool, err error) {
	f, done, err := n.openStream(ctx, s, protoEntry)
	if err != nil {
		return false, err
	}
	defer func() { done(err) }()
	for round := 0; round < fetchRounds && len(wants) > 0; round++ {
		if err := f.Write(codec.FrameWants, codec.EncodeWants(wants)); err != nil {
			return found, err
		}
		here, err := n.readAnswers(ctx, s, f, wants)
		if err != nil || here == 0 {
			return found, err
		}
		found = true
		wants = n.replica.Wants(s.key, wantsAtOnce)
	}
	return found, nil
}

// readAnswers reads the answers to wants and hands those of each frame to the replica.
func (n *Node) readAnswers(ctx context.Context, s *session, f *codec.Conn, wants []record.Want) (here int, err error) {
	for len(wants) > 0 {
		_, payload, err := f.Next(limits.Stall, codec.FrameAnswers)
		if err != nil {
			return here, err
		}
		answers, err := codec.ParseAnswers(payload)
		if err != nil {
			return here, err
		}
		if len(answers) == 0 || len(answers) > len(wants) {
			return here, codec.Invalidf("%d answers to %d wants", len(answers), len(wants))
		}
		for _, a := range answers {
			if a.Status == record.Here || a.Status == record.HereStub {
				here++
			}
		}
		fault.Point("fetch.answered")
		err = n.replica.Answered(ctx, s.key, wants[:len(answers)], answers)
		if errors.Is(err, record.ErrFormat) {
			return here, codec.Invalidf("answers: %v", err)
		}
		if err != nil {
			return here, err
		}
		wants = wants[len(answers):]
	}
	n.stats.entries.Add(float64(here))
	return here, nil
}

// serveWants answers wants in order. The replica checks the rights.
func (n *Node) serveWants(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	wants, err := codec.ParseWants(payload)
	if err != nil {
		return err
	}
	send := n.packedSender(ctx, s, f, codec.FrameAnswers)
	var buf []byte
	for part := range slices.Chunk(wants, serveAtOnce) {
		for _, a := range n.replica.Serve(s.key, part) {
			if len(buf) > 0 && len(buf)+len(a.Entry)+16 > codec.TargetSize {
				if err := send(buf); err != nil {
					return err
				}
				buf = buf[:0]
			}
			buf = codec.AppendAnswer(buf, a)
		}
	}
	return send(buf) // each want has an answer, and there is at least one
}

// takePush hands a fresh block and its entries, or entries alone, to the replica.
func (n *Node) takePush(ctx context.Context, s *session, payload []byte) error {
	parcels, err := n.readParcels(payload)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.lastFresh = time.Now()
	s.mu.Unlock()
	return n.ingestFresh(ctx, s, s, false, parcels)
}

// ingestFresh hands parcels that came by push or gossip to the replica. Missing blocks that they name are asked of ask, which
// is likelier to have them than from. A peer that only forwarded blocks is not to blame for one that does not follow the one
// before: messages are forwarded before that is checked.
func (n *Node) ingestFresh(ctx context.Context, from, ask *session, forwarded bool, parcels []record.Parcel) error {
	if err := n.stillMember(from); err != nil {
		return err
	}
	got, err := n.replica.Ingest(ctx, from.key, parcels)
	if err != nil {
		return err
	}
	n.noteIngested(from, got, "gossip")
	if got.Invalid != nil {
		n.stats.garbage.Inc()
		n.log.Debug("invalid data from a peer", "peer", from.id, "relayed", forwarded, "err", got.Invalid)
		if !forwarded {
			n.violation(from.id)
		}
	}
	if len(got.Missing) > 0 {
		n.noteGap(ask, got.Missing)
	}
	return nil
}
