package p2p

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

const (
	gossipQueue  = 512      // messages from all peers, in each queue of pubsub
	smallMessage = 16 << 10 // bytes: announcing that one has it costs as much as receiving it twice
	seenFor      = 30 * time.Second
)

func (br *broadcaster) topicName() string { return "/syncagent/1/" + br.n.o.Network.String() }

// joinTopic starts gossipsub, until ctx ends. Messages are not signed: blocks are, by their origin.
func (br *broadcaster) joinTopic(ctx context.Context) (*pubsub.Topic, error) {
	params := pubsub.DefaultGossipSubParams()
	// Own messages go to all peers; the mesh is for those that are not connected to the origin. Each link of it costs a copy of
	// each message. With less than two links per agent the mesh may fall apart.
	params.D, params.Dlo, params.Dhi, params.Dout, params.Dlazy, params.Dscore = 3, 2, 6, 0, 4, 1
	params.GossipFactor = 0 // else each agent would announce each message to a part of all its peers, in place of Dlazy
	params.IDontWantMessageThreshold = smallMessage
	// Messages are held for so many seconds for peers that missed them, up to 20 MB a second. Later a sync brings them.
	params.HistoryLength, params.HistoryGossip = 3, 2
	ps, err := pubsub.NewGossipSub(ctx, br.n.host,
		pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign),
		pubsub.WithMessageIdFn(messageID),
		pubsub.WithGossipSubParams(params),
		pubsub.WithFloodPublish(true),
		// The peer filter alone is not enough: flood publishing and floodsub peers bypass it. Nothing is sent to a peer whose
		// subscription was never read.
		pubsub.WithAppSpecificRpcInspector(func(p peer.ID, _ *pubsub.RPC) error { return br.inspect(p) }),
		pubsub.WithPeerFilter(func(p peer.ID, _ string) bool { return br.memberOnly(p) == nil }),
		pubsub.WithSubscriptionFilter(pubsub.WrapLimitSubscriptionFilter(
			pubsub.NewAllowlistSubscriptionFilter(br.topicName()), 4)),
		pubsub.WithValidateQueueSize(gossipQueue),
		pubsub.WithPeerOutboundQueueSize(limits.GossipOut),
		pubsub.WithSeenMessagesTTL(seenFor),
		pubsub.WithMaxMessageSize(codec.MaxMessage+4<<10),
	)
	if err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	if err := ps.RegisterTopicValidator(br.topicName(), br.validate, pubsub.WithValidatorInline(true)); err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	t, err := ps.Join(br.topicName())
	if err != nil {
		return nil, fmt.Errorf("join topic: %w", err)
	}
	if _, err := t.Relay(); err != nil { // a subscription without a queue: validate takes the messages
		return nil, fmt.Errorf("join topic: %w", err)
	}
	return t, nil
}

// inspect is called for everything that a peer gossips, also for duplicates, which validate never sees.
func (br *broadcaster) inspect(p peer.ID) error {
	if s := br.n.session(p); s != nil {
		s.line.Completed()
	}
	return br.memberOnly(p)
}

func (br *broadcaster) memberOnly(p peer.ID) error {
	if br.n.gate.role(p) != member {
		return errors.New("not a member")
	}
	return nil
}

// messageID returns a hash of a message and its nonce. Without the nonce pubsub would drop a block that is published again;
// by the nonce alone a member could have another's message dropped.
func messageID(m *pb.Message) string {
	if len(m.Data) <= codec.NonceSize {
		return string(m.Data)
	}
	d := record.DigestOf(m.Data)
	return string(d[:16])
}

// validate is the topic validator. It puts a valid message into the inbox of the peer that sent it, and decides whether it is forwarded.
func (br *broadcaster) validate(_ context.Context, from peer.ID, m *pubsub.Message) pubsub.ValidationResult {
	if from == br.n.host.ID() {
		return pubsub.ValidationAccept
	}
	if br.n.gate.role(from) != member {
		return pubsub.ValidationIgnore
	}
	br.n.received.Add(int64(len(m.Data)))
	s := br.n.session(from)
	if s != nil {
		s.touch()
		if !br.n.limits.Of(from).AllowGossip(len(m.Data)) {
			return pubsub.ValidationIgnore // a sync brings what it held
		}
	}
	g, err := codec.ParseGossip(m.Data)
	if err != nil { // no honest agent forwards this, so the sender is to blame
		br.n.stats.garbage.Inc()
		br.n.violation(from)
		return pubsub.ValidationReject
	}
	if !br.byMembers(g) {
		return pubsub.ValidationIgnore
	}
	if duplicate, blame := br.duplicate(g, from); duplicate {
		if blame {
			br.n.limits.Of(from).CountDuplicate()
		}
		return pubsub.ValidationIgnore
	}
	if !br.signed(g, from) {
		br.n.stats.garbage.Inc()
		br.n.limits.Of(from).CountDuplicate() // no violation, as it may have forwarded what its origin sent
		return pubsub.ValidationReject
	}
	if s != nil && s.inbox.Put(g, len(m.Data)) {
		for _, b := range g.Blocks {
			br.seen.Add(b.Digest, from)
		}
	} else {
		br.n.stats.dropped.Inc()
	}
	// Only an origin may say so: otherwise a hostile member could stop the blocks of others by being first with them.
	if bytes.HasPrefix(m.Data, []byte(codec.SentToAll)) && !g.ForwardedBy(from) {
		return pubsub.ValidationIgnore
	}
	return pubsub.ValidationAccept
}

// signed checks the signatures of blocks that a peer forwards, so that what it forges in the name of others goes no further. Its
// own blocks are checked when they are stored, many together, which takes a third of the time.
func (br *broadcaster) signed(g *codec.Gossip, from peer.ID) bool {
	for i, b := range g.Blocks {
		if b.Origin.PeerID() != from && g.Parcels[i].Verify(br.n.o.Network) != nil {
			return false
		}
	}
	return true
}

// byMembers reports whether all blocks of a message are of members. Others come by sync, from members that hold them: an
// agent that forwarded what a hostile member publishes by invented keys would be charged for opening so many chains.
func (br *broadcaster) byMembers(g *codec.Gossip) bool {
	rights := br.n.replica.Rights()
	for _, b := range g.Blocks {
		if !rights.Member(b.Origin) {
			return false
		}
	}
	return true
}

// gossipLoop hands one peer's gossiped blocks to the replica. All that came during a commit are handed over together.
func (br *broadcaster) gossipLoop(ctx context.Context, s *session) {
	for s.inbox.Ready.Wait(ctx) {
		ask := s
		var parcels []record.Parcel
		forwarded := false
		for _, g := range s.inbox.Take() {
			ask = br.origin(s, g)
			forwarded = forwarded || g.ForwardedBy(s.id)
			parcels = append(parcels, g.Parcels...)
		}
		if len(parcels) == 0 {
			continue
		}
		if err := br.ingestFresh(ctx, s, ask, forwarded, parcels); err != nil && ctx.Err() == nil {
			br.n.log.Debug("gossiped blocks not taken", "peer", s.id, "err", err)
		}
	}
}

// origin returns the session to ask for missing blocks that a message names. It is the origin's if that is connected,
// because a peer that forwards a message may not hold the block itself yet.
func (br *broadcaster) origin(from *session, g *codec.Gossip) *session {
	origin := br.n.memberSession(g.Blocks[0].Origin)
	if origin == nil {
		return from
	}
	origin.mu.Lock()
	origin.lastFresh = time.Now()
	origin.mu.Unlock()
	return origin
}

// takePush hands a fresh block and its entries, or entries alone, to the replica.
func (br *broadcaster) takePush(ctx context.Context, s *session, payload []byte) error {
	parcels, err := br.readParcels(payload)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.lastFresh = time.Now()
	s.mu.Unlock()
	return br.ingestFresh(ctx, s, s, false, parcels)
}

// readParcels reads one frame of a sync or a push, and notes that its blocks have come.
func (br *broadcaster) readParcels(payload []byte) ([]record.Parcel, error) {
	parcels, err := codec.ParseParcels(payload)
	for _, p := range parcels {
		if p.Block != nil {
			br.seen.Add(record.DigestOf(p.Block), "")
		}
	}
	return parcels, err
}

// ingestFresh hands parcels that came by push or gossip to the replica. Missing blocks that they name are asked of ask, which
// is likelier to have them than from. A peer that only forwarded blocks is not to blame for one that does not follow the one
// before: messages are forwarded before that is checked.
func (br *broadcaster) ingestFresh(ctx context.Context, from, ask *session, forwarded bool, parcels []record.Parcel) error {
	if err := br.n.stillMember(from); err != nil {
		return err
	}
	got, err := br.n.replica.Ingest(ctx, from.key, parcels)
	if err != nil {
		return err
	}
	br.n.noteIngested(from, got, "gossip")
	if got.Invalid != nil {
		br.n.stats.garbage.Inc()
		br.n.log.Debug("invalid data from a peer", "peer", from.id, "relayed", forwarded, "err", got.Invalid)
		if !forwarded {
			br.n.violation(from.id)
		}
	}
	if len(got.Missing) > 0 {
		br.n.syncer.noteGap(ask, got.Missing)
	}
	return nil
}

// publishers returns the connected members whose own blocks came just now.
func (br *broadcaster) publishers() []*session {
	return slices.DeleteFunc(br.n.members(), func(s *session) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return time.Since(s.lastFresh) >= recentGossip
	})
}
