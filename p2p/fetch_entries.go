package p2p

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/test/fault"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/flow"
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

// fetcher asks peers for the entries and chunks that the replica wants, and answers their requests.
//
// Its goroutines are run, and one entryLoop and one chunkLoop for each member. Only the lanes have locks: the replica knows what was
// asked of whom. It offers a want again after some seconds, so nothing is asked for while a slow transfer may be bringing it.
type fetcher struct {
	sessions *sessionTable
	open     opener
	race     flow.Race
	syncs    *flow.Lane // of the syncer
	meter    *meter
	replica  Replica
	stats    *counters
	log      *slog.Logger

	wake            pause.Signal     // the replica wants entries or chunks
	chunkPeers      limits.Semaphore // held for each peer that is asked for chunks, until it is passed
	entries, chunks flow.Lane
}

func (fe *fetcher) noteWants() { fe.wake.Notify() }

// lineIsFull reports whether a sync or a fetch fills the line of this host.
func (fe *fetcher) lineIsFull() bool { return fe.syncs.Full() || fe.entries.Full() || fe.chunks.Full() }

// run has the peers asked for entries: first those whose own blocks came by gossip just now, then all.
func (fe *fetcher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-pause.Beat(fetchEvery):
			if _, settled := fe.replica.View(); settled {
				continue
			}
		case <-fe.wake:
			for _, s := range fe.sessions.publishers() {
				s.chunkSignal.Notify() // chunks never come unasked
			}
			if !pause.For(ctx, gossipGrace) {
				return
			}
			for _, s := range fe.sessions.publishers() {
				s.fetchSignal.Notify()
			}
			if !pause.For(ctx, originHeadway) {
				return
			}
		}
		for _, s := range fe.sessions.members() {
			s.fetchSignal.Notify()
			s.chunkSignal.Notify()
		}
	}
}

// entryLoop asks one peer for entries whenever its signal is notified.
func (fe *fetcher) entryLoop(ctx context.Context, s *session) {
	for s.fetchSignal.Wait(ctx) {
		s.mu.Lock()
		early := time.Until(s.fetchRetry.after)
		s.mu.Unlock()
		if early > 0 && !pause.For(ctx, early) { // not skipped: the notification may be for wants that came since
			return
		}
		wants := fe.nextWants(ctx, s)
		if len(wants) == 0 {
			continue
		}
		found, err := fe.fetch(ctx, s, wants)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			fe.log.Debug("entries not fetched", "peer", s.id, "err", err)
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

// nextWants waits until no slow transfer is under way, and returns the entries to ask a peer for. A sync brings entries, too.
func (fe *fetcher) nextWants(ctx context.Context, s *session) []record.Want {
	fe.syncs.WaitForYoung(ctx)
	if !fe.syncs.Wait(ctx, fe.race) || !fe.entries.Wait(ctx, fe.race) {
		return nil
	}
	return fe.replica.Wants(s.key, wantsAtOnce)
}

// askForEntries asks a peer for the entries that it may have, if there are any.
func (fe *fetcher) askForEntries(ctx context.Context, s *session) (found bool, err error) {
	wants := fe.nextWants(ctx, s)
	if len(wants) == 0 {
		return false, nil
	}
	return fe.fetch(ctx, s, wants)
}

// fetch asks one peer for these entries, and for more as long as any are wanted and it has some of them.
func (fe *fetcher) fetch(ctx context.Context, s *session, wants []record.Want) (found bool, err error) {
	t := fe.entries.Begin(&s.neighbour().line, func() {})
	defer t.End()
	f, done, err := fe.open(ctx, s, protoEntry)
	if err != nil {
		return false, err
	}
	defer func() { done(err) }()
	for round := 0; round < fetchRounds && len(wants) > 0; round++ {
		if err := f.Write(codec.FrameWants, codec.EncodeWants(wants)); err != nil {
			return found, err
		}
		here, err := fe.readAnswers(ctx, s, t, f, wants)
		if err != nil || here == 0 {
			return found, err
		}
		found = true
		s.use()
		if t.Crowded() {
			break
		}
		wants = fe.replica.Wants(s.key, wantsAtOnce)
	}
	return found, nil
}

// readAnswers reads the answers to wants and hands those of each frame to the replica.
func (fe *fetcher) readAnswers(ctx context.Context, s *session, t *flow.Transfer, f *codec.Conn, wants []record.Want) (here int, err error) {
	for len(wants) > 0 {
		_, payload, err := t.Next(f, codec.FrameAnswers)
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
		err = fe.replica.Answered(ctx, s.key, wants[:len(answers)], answers)
		if errors.Is(err, record.ErrFormat) {
			return here, codec.Invalidf("answers: %v", err)
		}
		if err != nil {
			return here, err
		}
		wants = wants[len(answers):]
	}
	fe.stats.entries.Add(float64(here))
	return here, nil
}

// serveWants answers wants in order. The replica checks the rights.
func (fe *fetcher) serveWants(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	wants, err := codec.ParseWants(payload)
	if err != nil {
		return err
	}
	send := fe.meter.packedSender(ctx, s, f, codec.FrameAnswers)
	var buf []byte
	for part := range slices.Chunk(wants, serveAtOnce) {
		for _, a := range fe.replica.Serve(s.key, part) {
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
