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
	maxMessage     = record.MaxBlock + 64<<10 // bytes of a gossip message
	maxGossipEntry = 64 << 10
	gossipQueue    = 512      // messages from all peers, in each queue of pubsub
	smallMessage   = 16 << 10 // bytes: announcing that one has it costs as much as receiving it twice
	seenFor        = 30 * time.Second
)

// sentToAll begins the nonce of a message that its origin has sent to every member itself. Such a message is not forwarded. Older agents
// see a nonce like any other.
const sentToAll = "SAD1"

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
		pubsub.WithAppSpecificRpcInspector(func(p peer.ID, _ *pubsub.RPC) error { return br.memberOnly(p) }),
		pubsub.WithPeerFilter(func(p peer.ID, _ string) bool { return br.memberOnly(p) == nil }),
		pubsub.WithSubscriptionFilter(pubsub.WrapLimitSubscriptionFilter(
			pubsub.NewAllowlistSubscriptionFilter(br.topicName()), 4)),
		pubsub.WithValidateQueueSize(gossipQueue),
		pubsub.WithPeerOutboundQueueSize(limits.GossipOut),
		pubsub.WithSeenMessagesTTL(seenFor),
		pubsub.WithMaxMessageSize(maxMessage+4<<10),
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

// gossip is a parsed message.
type gossip struct {
	parcels []record.Parcel // each with its block; the store finds them parsed
	blocks  []*record.Block
}

// forwardedBy reports whether a message has blocks of others than the peer that sent it.
func (g *gossip) forwardedBy(from peer.ID) bool {
	return slices.ContainsFunc(g.blocks, func(b *record.Block) bool { return b.Origin.PeerID() != from })
}

// parseGossip reads a message and makes the cheap checks: all but signatures and the block before.
func parseGossip(b []byte) (*gossip, error) {
	if len(b) > maxMessage {
		return nil, codec.Invalidf("message of %d bytes", len(b))
	}
	if len(b) <= codec.NonceSize {
		return nil, codec.Invalidf("message without parcels")
	}
	parcels, err := codec.ParseParcels(b[codec.NonceSize:])
	if err != nil {
		return nil, err
	}
	g := &gossip{parcels: parcels}
	for i := range parcels {
		for _, e := range parcels[i].Entries {
			if len(e) > maxGossipEntry {
				return nil, codec.Invalidf("entry of %d bytes", len(e))
			}
		}
		block, entries, err := parcels[i].Parse()
		if err != nil {
			return nil, codec.Invalidf("parcel: %v", err)
		}
		if block == nil {
			return nil, codec.Invalidf("parcel without a block")
		}
		if err := matchEntries(block, entries); err != nil {
			return nil, err
		}
		g.blocks = append(g.blocks, block)
	}
	return g, nil
}

// matchEntries refuses stubs, and entries that the block does not name: agents forward only what somebody signed.
func matchEntries(block *record.Block, entries []*record.Received) error {
	if len(entries) == 0 {
		return nil
	}
	named := map[record.ID]bool{}
	for _, w := range block.Writes {
		for i := range w.Slots {
			named[w.Slots[i].Entry] = true
		}
	}
	for _, e := range entries {
		if id, isEntry := e.EntryID(); !isEntry || !named[id] {
			return codec.Invalidf("entry that the block does not name")
		}
	}
	return nil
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
	g, err := parseGossip(m.Data)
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
	if s != nil && s.inbox.put(g, len(m.Data)) {
		for _, b := range g.blocks {
			br.seen.add(b.Digest, from)
		}
	} else {
		br.n.stats.dropped.Inc()
	}
	// Only an origin may say so: otherwise a hostile member could stop the blocks of others by being first with them.
	if bytes.HasPrefix(m.Data, []byte(sentToAll)) && !g.forwardedBy(from) {
		return pubsub.ValidationIgnore
	}
	return pubsub.ValidationAccept
}

// signed checks the signatures of blocks that a peer forwards, so that what it forges in the name of others goes no further. Its
// own blocks are checked when they are stored, many together, which takes a third of the time.
func (br *broadcaster) signed(g *gossip, from peer.ID) bool {
	for i, b := range g.blocks {
		if b.Origin.PeerID() != from && g.parcels[i].Verify(br.n.o.Network) != nil {
			return false
		}
	}
	return true
}

// byMembers reports whether all blocks of a message are of members. Others come by sync, from members that hold them: an
// agent that forwarded what a hostile member publishes by invented keys would be charged for opening so many chains.
func (br *broadcaster) byMembers(g *gossip) bool {
	rights := br.n.replica.Rights()
	for _, b := range g.blocks {
		if !rights.Member(b.Origin) {
			return false
		}
	}
	return true
}

// gossipLoop hands one peer's gossiped blocks to the replica. All that came during a commit are handed over together.
func (br *broadcaster) gossipLoop(ctx context.Context, s *session) {
	for s.inbox.ready.Wait(ctx) {
		ask := s
		var parcels []record.Parcel
		forwarded := false
		for _, g := range s.inbox.take() {
			ask = br.origin(s, g)
			forwarded = forwarded || g.forwardedBy(s.id)
			parcels = append(parcels, g.parcels...)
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
func (br *broadcaster) origin(from *session, g *gossip) *session {
	origin := br.n.memberSession(g.blocks[0].Origin)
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
			br.seen.add(record.DigestOf(p.Block), "")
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
