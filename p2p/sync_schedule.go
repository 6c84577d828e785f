package p2p

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/flow"
	"syncagent/p2p/limits"
)

const (
	syncEvery     = 10 * time.Second             // see hintAll; jittered
	hintEvery     = time.Second                  // our digest to some peers, if it changed
	hintPeers     = 4                            // so many: writes must not cost more in a larger network. All get it every syncEvery
	quietEnough   = 250 * time.Millisecond       // without a new block: gossip has settled, and a digest that differs means something
	maxQuietWait  = 3 * time.Second              // for that
	pastDigestTTL = maxQuietWait + 2*time.Second // a peer that is behind for longer is synced with
	pastDigests   = 256                          // that are remembered
	syncRetryMin  = 2 * time.Second
	syncRetryMax  = 30 * time.Second
	gapDelay      = 20 * time.Millisecond // missing blocks may be on their way
	syncSlice     = 2 * time.Second       // a sync that has brought blocks ends after that if other peers wait for theirs
	vainRest      = 4                     // times what a sync took that brought nothing, see noteVain
	sameSlice     = 30 * time.Second      // the same if they have the same blocks
)

// errSliceOver ends a sync in favour of another peer. The blocks that came are stored, and the next sync brings the rest.
var errSliceOver = errors.New("another peer is next")

// syncer fetches the blocks that this host lacks, and serves those that its peers lack. A sync is the guarantee: it brings everything
// that gossip lost.
//
// Its goroutines are run, one for each sync, and a reader for each answer; requests are served on the goroutines of their streams. Only
// lane and futile have locks. The state for each peer is a syncState, under the lock of the session.
type syncer struct {
	sessions  *sessionTable
	open      opener
	race      flow.Race
	lane      *flow.Lane // the syncs that hold up the next one; the fetcher waits for them, too
	seen      *seenBlocks
	gate      *gater
	meter     *meter
	rush      *rush
	isPartial func() bool
	stages    stages
	replica   Replica
	stats     *counters
	alarm     alarmFunc
	log       *slog.Logger

	futile  futileSyncs
	wake    pause.Signal                        // a session may need a sync
	changed atomic.Int64                        // uptime when the replica got its last block
	pulled  atomic.Bool                         // a sync has brought a block since takePulled
	ended   atomic.Pointer[time.Time]           // the last sync; nil: there was none
	rested  atomic.Pointer[time.Time]           // the end of the rest, see noteVain; nil: there was none
	latest  atomic.Pointer[[32]byte]            // its digest then
	past    *lru.Cache[[32]byte, time.Duration] // the digests before, each with the uptime until which it was ours
}

// newPastDigests returns an empty syncer.past.
func newPastDigests() *lru.Cache[[32]byte, time.Duration] {
	past, _ := lru.New[[32]byte, time.Duration](pastDigests) // it fails only for a size below 1
	return past
}

// syncState says which sync with a peer is due. A digest that differs requests a sync, and blocks that name missing ones
// make a gap. Both wait for syncRetry; a gap then waits for gapDelay, and a sync, unless it is urgent, until no new blocks
// come. The gap is asked for first, unless the last sync has failed.
type syncState struct {
	syncing    bool // a sync is under way, and no other may begin
	syncDue    bool // its digest differs from ours
	urgent     bool // do not wait for quiet
	dueSince   time.Time
	lastStart  time.Time // when the last sync began
	gaps       []record.Digest
	syncRetry  retry
	sameRounds int // syncs in a row in which neither side lacked anything and yet the digests differed
}

// digestNote returns what we hold.
func (sy *syncer) digestNote(ask bool) codec.DigestNote {
	return codec.DigestNote{Ask: ask, Serial: sy.replica.Rights().Serial(), Digest: sy.replica.BlockDigest()}
}

// noteDigest takes what a peer says it holds, and requests a sync if that differs from ours.
func (sy *syncer) noteDigest(s *session, payload []byte) (codec.DigestNote, error) {
	d, err := codec.ParseDigestNote(payload)
	if err != nil {
		return d, err
	}
	lacksNothing := sy.holdsAllOf(d.Digest)
	serial := sy.replica.Rights().Serial()
	s.mu.Lock()
	first := !s.hasDigest
	s.digest, s.serial, s.hasDigest = d.Digest, d.Serial, true
	if lacksNothing {
		s.syncDue, s.urgent, s.lastSync, s.sameRounds = false, false, time.Now(), 0
	} else {
		s.requestSync(first && !s.further)
	}
	s.mu.Unlock()
	if lacksNothing {
		sy.futile.reset(s.key)
		sy.replica.CaughtUp(sy.replica.AgentTime())
	} else {
		sy.wake.Notify()
	}
	if d.Serial > serial {
		s.policySignal.Notify()
	}
	return d, nil
}

// requestSync makes a sync with the peer due. The caller holds the session's lock.
func (s *syncState) requestSync(urgent bool) {
	if !s.syncDue {
		s.syncDue, s.dueSince = true, time.Now()
	}
	s.urgent = s.urgent || urgent
}

// takeGaps returns the blocks that the next sync asks for; nil: everything. The answer about a gap begins with old blocks, and on a slow
// line it may be given up before the new ones. Steady writes would renew that gap for ever, so a whole sync follows a failure.
// The caller holds the session's lock.
func (s *syncState) takeGaps() []record.Digest {
	gaps := s.gaps
	s.gaps = nil
	if s.syncRetry.failures > 0 {
		return nil
	}
	return gaps
}

// lookAgain says that a session may need a sync.
func (sy *syncer) lookAgain() { sy.wake.Notify() }

// noteGap has a peer asked for missing blocks that its blocks name.
func (sy *syncer) noteGap(s *session, missing []record.Digest) {
	s.mu.Lock()
	if len(s.gaps) == 0 {
		s.dueSince = time.Now()
	}
	s.gaps = append(s.gaps, missing[:min(len(missing), limits.Gaps-min(len(s.gaps), limits.Gaps))]...)
	s.mu.Unlock()
	sy.wake.Notify()
}

// run fetches what we lack from one peer at a time, because peers mostly have the same blocks. Each gets a slice of time, so that one
// with much to send does not hold up the others. One that is slow continues beside them, if this host's line has room.
func (sy *syncer) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		s, gaps, next := sy.nextSync(time.Now())
		if s == nil {
			sy.wake.WaitOr(ctx, time.After(next))
			continue
		}
		released := make(chan struct{})
		t := sy.lane.Begin(&s.line, func() { close(released) })
		running.Go(func() {
			defer sy.wake.Notify()
			defer t.End()
			began := sy.replica.AgentTime()
			r, err := sy.sync(ctx, s, t, gaps)
			if err == nil && gaps == nil {
				s.noteHeard(began)
				sy.futile.reset(s.key)
			}
			if err != nil && ctx.Err() == nil {
				sy.noteFutile(s, r)
			}
			if ctx.Err() == nil {
				sy.noteSync(s, r, err)
			}
		})
		sy.await(ctx, released)
	}
}

// await returns when the present sync has ended or was passed.
func (sy *syncer) await(ctx context.Context, released <-chan struct{}) {
	tick := time.NewTicker(flow.CheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-released:
			return
		case <-tick.C:
			if other, _ := sy.waitsLongest(time.Now(), sy.sessions.members()); other != nil {
				sy.lane.Check(ctx, sy.race)
			}
		}
	}
}

// nextSync returns the next session to sync with and the blocks to ask it for, or how long to wait before looking again.
func (sy *syncer) nextSync(now time.Time) (pick *session, gaps []record.Digest, next time.Duration) {
	pick, next = sy.waitsLongest(now, sy.sessions.members())
	if pick == nil {
		return nil, nil, next
	}
	pick.mu.Lock()
	defer pick.mu.Unlock()
	gaps = pick.takeGaps()
	if gaps == nil {
		pick.syncDue, pick.urgent = false, false
	}
	pick.syncing, pick.lastStart = true, now
	return pick, gaps, 0
}

// waitsLongest returns the session whose sync is due and whose last sync began longest ago. If there is none, it
// returns how long to wait for the first.
func (sy *syncer) waitsLongest(now time.Time, among []*session) (pick *session, next time.Duration) {
	next = time.Minute
	var since time.Time
	rested := now.Add(sy.restLeft())
	for _, s := range among {
		s.mu.Lock()
		ready, due := s.readyAt(now, sy.holdsAllOf, sy.quietFor())
		if !s.urgent && len(s.gaps) == 0 {
			ready = later(ready, rested)
		}
		offersFirst := sy.stages.isNew() && s.stage == firstsync.Synced && !s.syncing
		if offersFirst && sy.stages.lagsBehind(s) {
			next = min(next, clockPoll)
		} else if offersFirst { // also if it has the same blocks
			ready, due = s.syncRetry.after, true
		}
		last := s.lastStart
		s.mu.Unlock()
		switch {
		case !due:
		case ready.After(now):
			next = min(next, ready.Sub(now))
		case pick == nil || last.Before(since):
			pick, since = s, last
		}
	}
	return pick, next
}

// restLeft returns how long a sync has to wait that only a hint has asked for.
func (sy *syncer) restLeft() time.Duration {
	var left time.Duration
	if rested := sy.rested.Load(); rested != nil {
		left = max(0, time.Until(*rested))
	}
	if ended := sy.ended.Load(); ended != nil && sy.rush.lasts() {
		left = max(left, sy.rush.rest()-time.Since(*ended))
	}
	return left
}

// noteVain takes the time of a sync that has brought nothing. In an overloaded network, digests are outdated when they arrive, and each would
// start a sync whose cost grows with the members. Between idle hosts, the rest is a dozen round trips.
func (sy *syncer) noteVain(s *session, took time.Duration) {
	if !sy.isPartial() || s.line.Slow() {
		return
	}
	until := time.Now().Add(min(vainRest*took, syncEvery))
	if rested := sy.rested.Load(); rested == nil || until.After(*rested) {
		sy.rested.Store(&until)
	}
}

// shouldYield reports whether a sync that has run for so long should end in favour of another peer. One with the same digest can
// wait longer: it would send the same blocks, and on a long line each change of the peer costs seconds.
func (sy *syncer) shouldYield(s *session, after time.Duration) bool {
	others := sy.sessions.members()
	if digest, known := s.peerDigest(); known && after < sameSlice {
		others = slices.DeleteFunc(others, func(other *session) bool {
			theirs, _ := other.peerDigest()
			return theirs == digest
		})
	}
	other, _ := sy.waitsLongest(time.Now(), others)
	return other != nil
}

// peerDigest returns the last digest of a peer's blocks, and whether it has sent one.
func (s *session) peerDigest() (digest [32]byte, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.digest, s.hasDigest
}

// readyAt reports whether a sync with the peer is due, and from when on it may begin. The caller holds the session's lock.
func (s *session) readyAt(now time.Time, had func([32]byte) bool, quiet time.Duration) (ready time.Time, due bool) {
	switch {
	case s.syncing:
		return ready, false
	case len(s.gaps) > 0:
		return later(s.syncRetry.after, s.dueSince.Add(gapDelay)), true
	case !s.syncDue:
		return ready, false
	case s.hasDigest && had(s.digest):
		s.syncDue, s.urgent = false, false
		s.lastSync = now
		return ready, false
	case s.urgent:
		return s.syncRetry.after, true
	}
	settled := now.Add(quietEnough - quiet)
	if limit := s.dueSince.Add(maxQuietWait); settled.After(limit) {
		settled = limit
	}
	return later(s.syncRetry.after, settled), true
}

// retry is the back-off of something that is tried again and again.
type retry struct {
	after    time.Time
	failures int // in a row
}

// failed doubles the pause, from least to most, with jitter.
func (r *retry) failed(least, most time.Duration) {
	pause := min(least<<min(r.failures, 5), most)
	r.failures++
	r.after = time.Now().Add(pause/2 + rand.N(pause/2))
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// noteSync takes the outcome of a sync.
func (sy *syncer) noteSync(s *session, r synced, err error) {
	now := time.Now()
	sy.ended.Store(&now)
	if r.blocks == 0 && err == nil {
		sy.noteVain(s, uptime()-r.began)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncing = false
	if errors.Is(err, errSliceOver) {
		s.requestSync(true)
		return
	}
	if err != nil {
		s.syncRetry.failed(syncRetryMin, syncRetryMax)
		s.requestSync(true)
		sy.stats.syncs.WithLabelValues("failed").Inc()
		sy.log.Debug("sync failed", "peer", s.id, "blocks", r.blocks, "err", err)
		return
	}
	sy.stats.syncs.WithLabelValues("done").Inc()
	s.syncRetry, s.lastSync = retry{}, now
	s.fetchSignal.Notify()
	s.chunkSignal.Notify()
	if s.sameRounds > 0 && s.sameRounds < sameRounds { // make sure of it
		s.syncRetry.after = now.Add(roundPause)
		s.requestSync(false)
	}
	if r.blocks > 0 {
		s.fetchRetry = retry{}
		sy.log.Debug("synced", "peer", s.id, "blocks", r.blocks)
		if s.digest != sy.replica.BlockDigest() {
			s.requestSync(false) // once more: if it then brings nothing new, the heads are compared
		}
	}
}

// noteBlocks notes that the replica has got a block.
func (sy *syncer) noteBlocks() {
	sy.changed.Store(int64(uptime()))
	digest := sy.replica.BlockDigest()
	if before := sy.latest.Swap(&digest); before != nil {
		sy.past.Add(*before, uptime())
	}
}

// noteIngested takes what the replica made of the blocks that a peer delivered by a road.
func (sy *syncer) noteIngested(s *session, got record.Ingested, road string) {
	if got.New > 0 {
		sy.noteBlocks()
	}
	sy.meter.countIngested(s, got, road)
}

// takePulled reports whether a sync has brought a new block since the last call.
func (sy *syncer) takePulled() bool { return sy.pulled.Swap(false) }

// quietFor returns how long the replica has got no block.
func (sy *syncer) quietFor() time.Duration { return uptime() - time.Duration(sy.changed.Load()) }

// holdsAllOf reports whether we hold all that a peer with this digest has: it is ours, or was a moment ago. While writes go on, some are
// always on their way, so the digests of two members differ. A sync would find nothing then, and costs bytes for each chain.
func (sy *syncer) holdsAllOf(digest [32]byte) bool {
	if digest == sy.replica.BlockDigest() {
		return true
	}
	until, had := sy.past.Peek(digest)
	return had && uptime()-until < pastDigestTTL
}

// hintSome sends our digest to hintPeers random members.
func (sy *syncer) hintSome() {
	all := sy.sessions.members()
	for _, s := range all[:min(len(all), hintPeers)] {
		s.hintSignal.Notify()
	}
}
