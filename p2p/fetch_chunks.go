package p2p

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/flow"
	"syncagent/p2p/limits"
)

// Chunks of large values come on entry streams of their own, so that small entries never wait behind them. A peer is asked
// for more before it has answered, and every chunk is stored on arrival: an interrupted fetch continues where it was.

const chunkPeers = 4 // asked at the same time

// chunkLoop asks one peer for chunks whenever its signal is notified.
func (fe *fetcher) chunkLoop(ctx context.Context, s *session) {
	for s.chunkSignal.Wait(ctx) {
		if err := fe.askForChunks(ctx, s); err != nil && ctx.Err() == nil {
			fe.log.Debug("chunks not fetched", "peer", s.id, "err", err)
		}
	}
}

// askForChunks asks a peer for chunks as soon as it has its turn.
func (fe *fetcher) askForChunks(ctx context.Context, s *session) error {
	t := fe.beginChunks(ctx, s)
	if t == nil {
		return ctx.Err()
	}
	defer t.End()
	return fe.fetchChunks(ctx, s, t)
}

// beginChunks waits until fewer than chunkPeers are asked, and none of them is slow. It returns nil if ctx ends first.
func (fe *fetcher) beginChunks(ctx context.Context, s *session) *flow.Transfer {
	for fe.chunks.Wait(ctx, fe.race) && ctx.Err() == nil {
		brief, cancel := context.WithTimeout(ctx, flow.CheckEvery) // those that are asked may turn slow, and have to be passed
		err := fe.chunkPeers.Enter(brief)
		cancel()
		if err == nil {
			return fe.chunks.Begin(&s.neighbour().line, fe.chunkPeers.Leave)
		}
	}
	return nil
}

// fetchChunks asks one peer for chunks as long as it may have some that are wanted.
func (fe *fetcher) fetchChunks(ctx context.Context, s *session, t *flow.Transfer) (err error) {
	asked := fe.replica.ChunkWants(s.key, limits.Chunks) // and not yet answered, in order
	if len(asked) == 0 {
		return nil
	}
	defer func() { fe.replica.GiveBack(asked) }()
	f, done, err := fe.open(ctx, s, protoEntry)
	if err != nil {
		return err
	}
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(limits.ChunkWrites)
	defer func() {
		err = errors.Join(err, writers.Wait())
		done(err)
	}()
	sent := map[record.ChunkWant]bool{} // on a slow line, the replica wants a chunk again before it has come
	for unsent := asked; len(asked) > 0 && ctx.Err() == nil; {
		if len(unsent) > 0 {
			if err := f.Write(codec.FrameChunkWants, codec.EncodeChunkWants(unsent)); err != nil {
				return err
			}
			for _, w := range unsent {
				sent[w] = true
			}
			unsent = nil
		}
		_, payload, err := t.Next(f, codec.FrameChunk)
		if err != nil {
			return err
		}
		a, err := codec.ParseChunk(payload)
		if err != nil {
			return err
		}
		want := asked[0]
		asked = asked[1:]
		writers.Go(func() error { return fe.takeChunk(ctx, s, want, a) })
		if len(asked) <= limits.Chunks/2 && !t.Crowded() {
			unsent = fe.replica.ChunkWants(s.key, limits.Chunks-len(asked))
			unsent = slices.DeleteFunc(unsent, func(w record.ChunkWant) bool { return sent[w] })
			asked = append(asked, unsent...)
		}
	}
	return nil
}

// takeChunk hands an answer to the replica. If the peer does not have the chunk, the others are asked at once.
func (fe *fetcher) takeChunk(ctx context.Context, s *session, want record.ChunkWant, a record.Answer) error {
	err := fe.replica.TakeChunk(ctx, s.key, want, a)
	if errors.Is(err, record.ErrFormat) {
		return codec.Invalidf("chunk: %v", err)
	}
	if err != nil {
		return err
	}
	if a.Status == record.Here {
		fe.stats.chunks.Inc()
		return nil
	}
	for _, other := range fe.sessions.members() { // the replica asks this one again only after a while
		if other != s {
			other.chunkSignal.Notify()
		}
	}
	return nil
}

// serveChunks answers wants one by one, so that only one chunk at a time is in memory.
func (fe *fetcher) serveChunks(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	wants, err := codec.ParseChunkWants(payload)
	if err != nil {
		return err
	}
	for _, w := range wants {
		a := fe.replica.ServeChunk(s.key, w)
		fe.meter.throttle(ctx, s, len(a.Entry))
		if err := f.Write(codec.FrameChunk, []byte{byte(a.Status)}, a.Entry); err != nil {
			return err
		}
	}
	return nil
}
