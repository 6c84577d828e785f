package p2p

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/progress"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

const (
	progressHold = 500 * time.Millisecond // a question is held open, then it is asked again: other questions may wait

)

var (
	// errNotConnected is wrapped by the errors for members that cannot be reached, over others neither.
	errNotConnected = errors.New("not connected")
	errUnknown      = errors.New("its version does not know this question")
	// errNoAnswer does not say that the peer is down: an older agent may not know the question.
	errNoAnswer = errors.New("no answer in time")
)

// Follow asks a peer how far it is with at most 256 versions, again and again, until all have reached want, one is stuck, or ctx
// ends. It returns the last answer, or an error if there was none. A peer that cannot be reached is dialled. With StageNone the
// first answer is enough.
func (n *Node) Follow(ctx context.Context, peer record.PublicKey, of []progress.PathVersion, want progress.Stage) (last progress.Progress, err error) {
	question := codec.EncodeQuestion(want, of)
	needed := false
	err = errNoAnswer
	for delay := progress.MinPause; ; delay = min(2*delay, progress.MaxPause) {
		s, failed := n.reach(ctx, peer)
		if failed == nil {
			var p progress.Progress
			p, failed = n.askProgress(ctx, s, question, len(of))
			if failed == nil {
				last, err = p, nil
				if p.Decided(want) {
					return last, nil
				}
				delay = progress.MinPause // it held the question open
			}
		} else if !needed {
			needed = true
			defer n.need(peer)()
		}
		if err != nil && failed != nil {
			err = failed
		}
		if !pause.For(ctx, delay) {
			return last, err
		}
	}
}

// unreachableError returns the error of a peer that cannot be reached, with that of the last attempt to dial it.
func (n *Node) unreachableError(peer record.PublicKey) error {
	n.mu.Lock()
	cause := n.dialErrors[peer.PeerID()]
	n.mu.Unlock()
	if cause == "" {
		return errNotConnected
	}
	return fmt.Errorf("%w: %s", errNotConnected, cause)
}

// askProgress asks one question about count versions.
func (n *Node) askProgress(ctx context.Context, s *session, question []byte, count int) (p progress.Progress, err error) {
	answer, err := n.ask(ctx, s, protoSync, codec.FrameProgress, question)
	if err != nil {
		return progress.Progress{}, err
	}
	p, err = codec.ParseProgress(answer, count)
	n.penalize(s, err)
	return p, err
}

// ask sends one frame as soon as the peer may be asked another question, and returns the payload of the answer, which has the same
// type.
func (n *Node) ask(ctx context.Context, s *session, proto protocol.ID, question byte, payload []byte) (answer []byte, err error) {
	underWay := n.limits.Of(s.id).Questions
	if proto == protoRelay {
		underWay = n.limits.Of(s.id).Relayed
	}
	if underWay.Enter(ctx) != nil {
		return nil, errNoAnswer
	}
	defer underWay.Leave()
	f, done, err := n.openStream(ctx, s, proto)
	if err != nil {
		return nil, err
	}
	defer func() { done(err) }()
	if err := f.Write(question, payload); err != nil {
		return nil, err
	}
	// An older agent that does not know the question skips it and answers this at once.
	if err := f.Write(codec.FramePing, codec.EncodePing(0)); err != nil {
		return nil, err
	}
	return await(f, question, limits.Hello)
}

// await waits for a frame of the answer to a question, and up to idle for each frame before it. It returns nil at the end of an
// answer of several frames.
func await(f *codec.Conn, want byte, idle time.Duration) ([]byte, error) {
	for {
		kind, payload, err := f.Read(idle)
		switch {
		case errors.Is(err, codec.ErrInvalid):
			return nil, err
		case err != nil:
			return nil, errNoAnswer
		case kind == codec.FrameRefuse:
			return nil, codec.Refusal(payload)
		case kind == codec.FramePong:
			return nil, errUnknown
		case kind == codec.FrameDone:
			return nil, nil
		case kind == want:
			return payload, nil
		}
	}
}

// serveProgress answers a question once the answer is decided, or after progressHold.
func (n *Node) serveProgress(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	want, of, err := codec.ParseQuestion(payload)
	if err != nil {
		return err
	}
	began := time.Now()
	for {
		p := n.o.Progress(s.key, of, want)
		passed := time.Since(began)
		if p.Decided(want) || passed >= progressHold || !pause.For(ctx, progress.NextLook(passed, len(of))) {
			return f.Write(codec.FrameProgress, codec.EncodeProgress(p))
		}
	}
}

// need has a peer dialled until release is called, even if there are too many members to dial them all.
func (n *Node) need(peer record.PublicKey) (release func()) {
	n.mu.Lock()
	n.needed[peer]++
	n.mu.Unlock()
	n.dialSignal.Notify()
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.needed[peer]--
		if n.needed[peer] == 0 {
			delete(n.needed, peer)
		}
	}
}
