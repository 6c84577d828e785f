package p2p

import (
	"context"
	"errors"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
)

const (
	headsWait = 5 * time.Second // a head that a compaction replaces meanwhile never arrives, so the caller has to ask again
	headsPoll = 50 * time.Millisecond
)

var errBehind = errors.New("it has blocks that have not arrived here")

// CatchUpWith returns nil as soon as this agent has all blocks that a member had at the call. Unlike Hear it needs no connection: it asks
// for the member's heads, and waits up to five seconds until others have brought them.
func (n *Node) CatchUpWith(ctx context.Context, member record.PublicKey) error {
	s, err := n.querier.reach(ctx, member)
	if err != nil {
		return err
	}
	payload, err := n.querier.ask(ctx, s, protoSync, codec.FrameAllHeads, nil)
	if err != nil {
		return err
	}
	heads, err := codec.ParseAllHeads(payload)
	if err != nil {
		n.meter.penalize(s, err)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, headsWait)
	defer cancel()
	for {
		heads, err = n.replica.Unknown(heads)
		if err != nil || len(heads) == 0 {
			return err
		}
		if !pause.For(ctx, headsPoll) {
			return errBehind
		}
	}
}

// serveAllHeads answers CatchUpWith.
func (an *answerer) serveAllHeads(ctx context.Context, s *session, f *codec.Conn) error {
	payload, complete := codec.EncodeAllHeads(an.replica.Heads())
	if !complete {
		return f.Write(codec.FrameRefuse, []byte("too many heads for one answer"))
	}
	an.meter.throttle(ctx, s, len(payload))
	return f.Write(codec.FrameAllHeads, payload)
}
