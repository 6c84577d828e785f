package p2p

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	"golang.org/x/sync/singleflight"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

var (
	// ErrNotConnected is wrapped by the errors for members that cannot be reached, over others neither.
	ErrNotConnected = errors.New("not connected")
	errUnknown      = errors.New("its version does not know this question")
	// errNoAnswer does not say that the peer is down: an older agent may not know the question.
	errNoAnswer = errors.New("no answer in time")
)

// unreachableError returns the error of a member that cannot be reached, with that of the last attempt to dial it.
func (n *Node) unreachableError(member record.PublicKey) error {
	cause := n.dialer.Failure(member.PeerID())
	if cause == "" {
		return ErrNotConnected
	}
	return fmt.Errorf("%w: %s", ErrNotConnected, cause)
}

// querier asks members about their state, and answers their questions: progress, reports and comparisons. It reaches members that are
// not connected through relays (query_relay.go). It replicates nothing.
//
// Questions run on the goroutine of the caller, and answers on the goroutine of their stream; only a search has goroutines of its own. It takes
// no other lock while it holds mu.
type querier struct {
	n         *Node
	secure    *noise.Transport   // secures questions that go through relays
	searches  singleflight.Group // one search at a time
	comparing chan struct{}      // holds a token while one goroutine reads all entries for a comparison

	mu       sync.Mutex
	indirect map[record.PublicKey]*session         // members that are reached through relays, each with a session for questions
	failed   map[record.PublicKey]record.PublicKey // the relay through which a member could last not be reached
	searched time.Time                             // when the last search ended
}

func newQuerier(n *Node) (*querier, error) {
	secure, err := noise.New(protoRelay, n.key, nil)
	return &querier{n: n, secure: secure, comparing: make(chan struct{}, 1),
		indirect: map[record.PublicKey]*session{}, failed: map[record.PublicKey]record.PublicKey{}}, err
}

// ask sends one frame as soon as the peer may be asked another question, and returns the payload of the answer, which has the same
// type.
func (q *querier) ask(ctx context.Context, s *session, proto protocol.ID, question byte, payload []byte) (answer []byte, err error) {
	underWay := q.n.limits.Of(s.id).Questions
	if proto == protoRelay {
		underWay = q.n.limits.Of(s.id).Relayed
	}
	if underWay.Enter(ctx) != nil {
		return nil, errNoAnswer
	}
	defer underWay.Leave()
	f, done, err := q.n.openStream(ctx, s, proto)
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
