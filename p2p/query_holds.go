package p2p

import (
	"context"
	"errors"
	"slices"

	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// ErrNoHolds is returned by Holds if the member runs a release that does not know the question.
var ErrNoHolds = errors.New("its version does not say what it holds")

// Holds asks a member once which of some versions it holds, and whether it stays. It goes through relays if the member is not
// connected. The error is ErrNotConnected only if no way leads to the member.
func (n *Node) Holds(ctx context.Context, member record.PublicKey, question progress.HoldsQuestion) (progress.HoldsAnswer, error) {
	s, err := n.querier.reach(ctx, member)
	if err != nil {
		return progress.HoldsAnswer{}, err
	}
	payload, err := n.querier.ask(ctx, s, protoSync, codec.FrameHolds, codec.EncodeHolds(question))
	refusedByOlder := s.over != nil && errors.Is(err, codec.ErrRefused) // it refuses unknown frames that come through a relay
	if errors.Is(err, errUnknown) || refusedByOlder {
		err = ErrNoHolds
	}
	if err != nil {
		return progress.HoldsAnswer{}, err
	}
	answer, err := codec.ParseHeld(payload, len(question.Of))
	n.meter.penalize(s, err)
	return answer, err
}

// serveHolds answers Holds.
func (an *answerer) serveHolds(f *codec.Conn, asker *session, payload []byte) error {
	if an.holds == nil {
		return nil // the asker takes this agent for an earlier release
	}
	question, err := codec.ParseHolds(payload)
	if err != nil {
		return err
	}
	return f.Write(codec.FrameHolds, codec.EncodeHeld(an.holds(asker.key, question)))
}

// HasEntries finds out which entries a member of an earlier release has, by asking for them: every release either sends an entry that it
// has, or says that this agent may not read it. That proves nothing about the chunks of a large value.
func (n *Node) HasEntries(ctx context.Context, member record.PublicKey, of []record.Want) (has []bool, err error) {
	s, err := n.querier.reach(ctx, member)
	if err != nil {
		return nil, err
	}
	f, done, err := n.streams.open(ctx, s, protoEntry)
	if err != nil {
		return nil, err
	}
	defer func() { done(err) }()
	for part := range slices.Chunk(of, codec.MaxWants) {
		if err := f.Write(codec.FrameWants, codec.EncodeWants(part)); err != nil {
			return nil, err
		}
		for left := len(part); left > 0; {
			payload, err := await(f, codec.FrameAnswers, limits.Stall)
			if err != nil {
				return nil, err
			}
			answers, err := codec.ParseAnswers(payload)
			if err != nil || len(answers) == 0 || len(answers) > left {
				return nil, codec.Invalidf("answers to %d wants", left)
			}
			for _, a := range answers {
				has = append(has, a.Status != record.NotHere)
			}
			left -= len(answers)
		}
	}
	return has, nil
}

// Dial has a member dialled until release is called, even if this agent has enough connections.
func (n *Node) Dial(member record.PublicKey) (release func()) { return n.dialer.Need(member.PeerID()) }
