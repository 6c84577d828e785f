package p2p

import (
	"context"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
)

const progressHold = 500 * time.Millisecond // a question is held open, then it is asked again: other questions may wait

// Follow asks a peer how far it is with at most 256 versions, again and again, until all have reached want, one is stuck, or ctx
// ends. It returns the last answer, or an error if there was none. A peer that cannot be reached is dialled. With StageNone the
// first answer is enough.
func (n *Node) Follow(ctx context.Context, peer record.PublicKey, of []progress.PathVersion, want progress.Stage) (last progress.Progress, err error) {
	question := codec.EncodeQuestion(want, of)
	needed := false
	err = errNoAnswer
	for delay := progress.MinPause; ; delay = min(2*delay, progress.MaxPause) {
		s, failed := n.querier.reach(ctx, peer)
		if failed == nil {
			var p progress.Progress
			p, failed = n.querier.askProgress(ctx, s, question, len(of))
			if failed == nil {
				last, err = p, nil
				if p.Decided(want) {
					return last, nil
				}
				delay = progress.MinPause // it held the question open
			}
		} else if !needed {
			needed = true
			defer n.dialer.Need(peer.PeerID())()
		}
		if err != nil && failed != nil {
			err = failed
		}
		if !pause.For(ctx, delay) {
			return last, err
		}
	}
}

// Reach looks for a way to a member, and asks it nothing. The error is ErrNotConnected only if there is none.
func (n *Node) Reach(ctx context.Context, member record.PublicKey) error {
	_, err := n.querier.reach(ctx, member)
	return err
}

// askProgress asks one question about count versions.
func (q *querier) askProgress(ctx context.Context, s *session, question []byte, count int) (p progress.Progress, err error) {
	answer, err := q.ask(ctx, s, protoSync, codec.FrameProgress, question)
	if err != nil {
		return progress.Progress{}, err
	}
	p, err = codec.ParseProgress(answer, count)
	q.meter.penalize(s, err)
	return p, err
}

// serveProgress answers a question once the answer is decided, or after progressHold.
func (an *answerer) serveProgress(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	want, of, err := codec.ParseQuestion(payload)
	if err != nil {
		return err
	}
	began := time.Now()
	for {
		p := an.progress(s.key, of, want)
		passed := time.Since(began)
		if p.Decided(want) || passed >= progressHold || !pause.For(ctx, progress.NextLook(passed, len(of))) {
			return writeProgressV010(f, p)
		}
	}
}
