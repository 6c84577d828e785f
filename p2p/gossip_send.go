package p2p

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"golang.org/x/time/rate"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

const (
	maxOutbox      = 4096 // blocks
	maxOutboxBytes = 32 << 20
	joinUpTo       = 128 << 10 // bytes of joined blocks and entries in one message
)

// The pace of own messages: a burst is sent at once, then so many a second in the whole network, divided by the number of
// agents that publish. What waits is joined into one message, which costs its receivers one wake-up and one commit, and lets them
// verify its signatures together. PaceMost delays a block of a single busy agent by 4 ms at most, which is about the time that it
// needs to reach a watch on another host.
const (
	paceBurst = 32
	paceTotal = 2000
	paceLeast = 50
	paceMost  = 250
)

// busyWithin is the time between two blocks, of any agent, below which the network counts as busy. Members then send their digests
// all the time, and soon notice a message that they have missed.
const busyWithin = hintEvery

// Large entries must reach a slow host once. Gossip would bring them from several neighbours, and during a long push the host would
// ask for them, too. So they stay off the topic, and are pushed only over a line that has just proved fast. Other hosts fetch them.
const (
	bulkBytes  = 32 << 10 // of entries that are sent together
	bulkFactor = 4        // times the bytes of their blocks, which a push carries a second time
	fastEcho   = 100 * time.Millisecond
	fastFor    = 30 * time.Second // until the line is measured again
)

// offTopic is a policy by which no entry may go on the topic.
type offTopic struct{ record.Rights }

func (offTopic) MembersMayRead([]record.Tag) bool { return false }

// isBulk reports whether the entries of these blocks are too large for gossip.
func isBulk(queue []record.Outgoing) bool {
	var blocks, entries int
	for _, o := range queue {
		blocks += len(o.Block)
		for _, e := range o.Entries {
			entries += len(e.Bytes)
		}
	}
	return entries > max(bulkBytes, bulkFactor*blocks)
}

// broadcaster spreads fresh blocks without being asked: by gossip with the entries that every member may read, and by pushes of the
// other entries. It also receives both.
//
// Its goroutines are run, and one pushLoop and one gossipLoop for each member; pubsub calls validate. Outbox and seen each have a
// lock of their own, under which no other is taken.
type broadcaster struct {
	me           identity
	connections  int // Options.Connections
	sessions     *sessionTable
	onDemand     *onDemand
	open         opener
	echoesWithin func(context.Context, *session, time.Duration) bool
	syncer       *syncer // learns of new blocks, and of gaps
	seen         *seenBlocks
	gate         *gater
	meter        *meter
	replica      Replica
	stats        *counters
	log          *slog.Logger
	outbox       *mailbox[record.Outgoing] // own blocks that wait to be sent
}

// needsForwarding reports whether members should forward an own message that follows the last block after so long. In a busy
// network, an agent that is connected to all members does without: the copies would at least double the work of gossip. In a quiet one
// they cost little, and bridge a connection that has just died.
func (br *broadcaster) needsForwarding(rights record.Rights, sinceLast time.Duration) bool {
	return sinceLast >= busyWithin || len(br.sessions.members()) < rights.MemberCount()-1
}

// pace returns how many own messages a second are sent under load. In a large network only some members are connected: as many
// of the others are taken to publish.
func (br *broadcaster) pace(rights record.Rights) rate.Limit {
	others := len(br.sessions.publishers())
	connected, members := len(br.sessions.sorted()), rights.MemberCount()
	if members-1 > br.connections && connected >= min(defaultLinks, br.connections) {
		others = others * members / connected
	}
	return rate.Limit(min(max(paceTotal/(1+others), paceLeast), paceMost))
}

// Publish sends an own block to the connected members. It never blocks: what does not fit into the queue is dropped, and a
// sync brings it later.
func (n *Node) Publish(o record.Outgoing) { n.broadcaster.publish(o) }

func (br *broadcaster) publish(o record.Outgoing) {
	size := len(o.Block)
	for _, e := range o.Entries {
		size += len(e.Bytes)
	}
	br.seen.add(record.DigestOf(o.Block), "")
	if !br.outbox.put(o, size) {
		br.stats.dropped.Inc()
	}
}

// run sends what Publish queued: at once under light load, joined and paced under heavy load. Before the first message under a new
// policy it calls dropRemoved, which must close the streams of former members: gossip goes to all connected peers.
func (br *broadcaster) run(ctx context.Context, topic *pubsub.Topic, dropRemoved func(context.Context)) {
	sent := rate.NewLimiter(paceMost, paceBurst)
	var serial uint64
	// The queue is taken after the wait for its first message, so that blocks which come meanwhile need not wait for the next one.
	for br.outbox.ready.Wait(ctx) && sent.Wait(ctx) == nil {
		quiet := br.syncer.quietFor()
		br.syncer.noteBlocks()
		queue := br.outbox.take()
		rights := br.replica.Rights()
		if rights.Serial() != serial {
			serial = rights.Serial()
			dropRemoved(ctx)
		}
		if isBulk(queue) {
			rights = offTopic{rights}
		}
		br.push(queue, rights)
		if len(br.sessions.members()) == 0 {
			continue // gossip would hold for seconds what nobody receives
		}
		sent.SetLimit(br.pace(rights))
		for i, message := range pack(queue, rights) {
			if i > 0 && sent.Wait(ctx) != nil {
				return
			}
			if !br.needsForwarding(rights, quiet) {
				copy(message, codec.SentToAll)
			}
			quiet = 0
			if err := topic.Publish(ctx, message); err != nil && !errors.Is(err, ctx.Err()) {
				br.log.Debug("blocks not published", "err", err)
			}
		}
	}
}

// split returns the entries of a block that go on the topic, which are those that every member may read, as far as they fit,
// and the others.
func split(o record.Outgoing, rights record.Rights) (public, private []record.OutgoingEntry) {
	size := codec.NonceSize + len(o.Block) + 16
	for _, e := range o.Entries {
		if len(e.Bytes) <= codec.MaxGossipEntry && size+len(e.Bytes)+8 <= codec.MaxMessage && rights.MembersMayRead(e.Tags) {
			public = append(public, e)
			size += len(e.Bytes) + 8
		} else {
			private = append(private, e)
		}
	}
	return public, private
}

// pack joins blocks, each with its public entries, into messages.
func pack(queue []record.Outgoing, rights record.Rights) [][]byte {
	var out [][]byte
	var m []byte
	for _, o := range queue {
		p := record.Parcel{Block: o.Block}
		public, _ := split(o, rights)
		size := len(o.Block) + 16
		for _, e := range public {
			p.Entries = append(p.Entries, e.Bytes)
			size += len(e.Bytes) + 8
		}
		if m != nil && len(m)+size > joinUpTo {
			out, m = append(out, m), nil
		}
		if m == nil {
			m = codec.NewMessage(rand.Uint64(), size)
		}
		m = codec.AppendParcel(m, p)
	}
	if m != nil {
		out = append(out, m)
	}
	return out
}

// push sends the other entries directly to the connected members that may read them. Their block goes along, so that neither
// has to wait for the other.
func (br *broadcaster) push(queue []record.Outgoing, rights record.Rights) {
	var sessions []*session
	var leftOut []record.PublicKey
	for _, o := range queue {
		_, private := split(o, rights)
		if len(private) == 0 {
			continue
		}
		if sessions == nil {
			sessions = br.sessions.members()
			leftOut = br.onDemand.leftOut()
		}
		br.onDemand.dialReaders(leftOut, private, rights)
		frames := map[string][][]byte{} // by the entries that they hold: most members may read the same
		for _, s := range sessions {
			early := s.entriesEarly.Load()
			key := strconv.AppendBool(nil, early)
			p := record.Parcel{Block: o.Block}
			for _, e := range private {
				may := rights.MayRead(s.key, e.Tags)
				key = strconv.AppendBool(key, may)
				if may {
					p.Entries = append(p.Entries, e.Bytes)
				}
			}
			if _, known := frames[string(key)]; !known && len(p.Entries) > 0 {
				frames[string(key)] = pushFrames(p, early)
			}
			for _, payload := range frames[string(key)] {
				if !s.pushes.put(payload, len(payload)) {
					br.stats.dropped.Inc() // the peer will ask for them
				}
			}
		}
	}
}

// pushFrames packs entries and their block.
func pushFrames(p record.Parcel, early bool) (out [][]byte) {
	w := codec.ParcelWriter{Early: early, Send: func(raw []byte) error {
		out = append(out, codec.Compress(raw))
		return nil
	}}
	_ = errors.Join(w.Add(p), w.Flush()) // send returns none
	return out
}

// pushLoop sends queued pushes to a peer. It keeps one stream open for them.
func (br *broadcaster) pushLoop(ctx context.Context, s *session) {
	var f *codec.Conn
	done := func(error) {}
	defer func() { done(nil) }()
	var fast bool
	var measured time.Time
	for s.pushes.ready.Wait(ctx) {
		payloads, bytes := s.pushes.take(), 0
		for _, payload := range payloads {
			bytes += len(payload)
		}
		if bytes > bulkBytes && time.Since(measured) > fastFor {
			fast, measured = br.echoesWithin(ctx, s, fastEcho), time.Now()
		}
		if bytes > bulkBytes && !fast {
			continue // the peer will ask for them
		}
		for _, payload := range payloads {
			if f != nil && f.Write(codec.FramePush, payload) == nil {
				continue
			}
			done(nil) // there was no stream, or the peer closed it because it was idle
			var err error
			f, done, err = br.open(ctx, s, protoEntry)
			if err == nil {
				err = f.AwaitHello() // nothing else is read on this stream
			} else {
				done = func(error) {}
			}
			if err == nil {
				err = f.Write(codec.FramePush, payload)
			}
			if err != nil {
				done(err)
				f, done = nil, func(error) {}
				br.log.Debug("entries not pushed", "peer", s.id, "err", err)
				break // the peer will ask for the rest
			}
		}
	}
}
