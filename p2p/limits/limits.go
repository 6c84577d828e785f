// Package limits holds what one member may take of this agent: bytes, work, memory and time.
//
// A member may be broken, overloaded or hostile. Past a limit it is served more slowly, or something that it sent is
// dropped and comes again by a sync: it loses time, never data, and other members do not notice.
//
// The variables and constants of this file are the table of all limits per member. Each line says what a limit bounds and,
// after the bar, what happens past it. To change a limit, change its line. To add one, add a line and apply it: Member
// counts over time and what is under way, and package p2p makes its queues and deadlines from the others.
//
// Three limits per member are in package crdtstore, because only the store knows what they count:
//
//	chainLimit  chains of blocks that it opens by unknown keys, new stores and forks: limits.peer_origins an hour
//	            | blocks over it are left out until a later sync
//	lanes       room in the caches of blocks and entries that wait for others
//	            | the member with the most in a full cache loses its oldest
//	sharing     its blocks in one commit: few while this host writes
//	            | the others wait for the next commit
//
// What one frame, block or entry may hold is part of the protocol and the same for all: see p2p/internal/codec and
// internal/record.
package limits

import "time"

// Rate bounds events over time: so many at once, then one more each interval.
type Rate struct {
	AtOnce int
	Every  time.Duration
}

// Over time. What a member has used outlives its connections.
var (
	Signs      = Rate{64, time.Second / 8}   // greetings and signs of life that cost no bytes: a slow member is not dead | they cost bytes, too
	Policies   = Rate{256, time.Second}      // policy texts: each is parsed and verified | the next one waits
	Duplicates = Rate{128, time.Second / 16} // gossip messages that bring nothing new by its own fault, or have an invalid signature | its gossip is dropped
)

// Over time, too.
const (
	Bytes      = 64          // times limits.peer_bytes that it has us receive, unpack and serve at once; then limits.peer_bytes a second | its streams wait, its gossip is dropped
	BytesLeast = 4 << 10     // bytes that a frame or message counts for at least: it costs work, however short it is
	Violations = 20          // invalid frames, messages and blocks within BanTime | it is banned
	BanTime    = time.Minute // how long its connections are closed and refused then
)

// Under way at a time.
const (
	Connections    = 8        // connections | the next one is refused
	Streams        = 32       // streams that it opens; an honest member has nine at most, and those of Relayed | the next one is reset
	LibraryStreams = 64       // streams in each direction, with those of libp2p itself | the next one is reset
	LibraryMemory  = 64 << 20 // bytes of libp2p's buffers | its streams are reset
	Requests       = 1        // requests for blocks that are answered: each keeps a core busy | the next one waits
	Comparisons    = 1        // comparisons that are answered | the next one waits
	Questions      = 2        // questions for its progress: sync needs the other streams | the next one waits
	Relayed        = 16       // questions and transfers that go through it to others, or to it for others | the next one waits, whoever asks
	Transfers      = 10       // of those, transfers of our values that it passes on | the asker tries again in a few seconds
	Chunks         = 16       // chunks of large values that it is asked for, 4 MiB | the next one is asked for later
	ChunkWrites    = 32       // chunks from it that wait for the disk, which they do together | its stream waits
)

// In queues.
const (
	Gossip      = 1024    // messages from it that wait for the store | the next one is dropped
	GossipBytes = 8 << 20 // bytes of these messages | the next one is dropped
	GossipOut   = 512     // messages that wait to be sent to it | the next one is dropped
	Pushes      = 256     // frames of fresh entries that wait to be sent to it | the next one is dropped, and the member asks for its entries
	PushBytes   = 4 << 20 // bytes of these frames | the same
	Gaps        = 1024    // missing blocks that its blocks name | a sync brings the others
	Notes       = 16      // reports of silent members, and questions for addresses, that wait to be sent to it | the next one is dropped
	Addresses   = 64      // address records that wait to be sent to it | other members send them
)

// How long we wait for it. Slow is not dead: these times count from its last progress, see package p2p/internal/flow.
const (
	Hello     = 5 * time.Second  // for its greeting | the stream is closed
	Frame     = 15 * time.Second // for the rest of a frame, or until it reads one | the stream is closed
	Idle      = 2 * time.Minute  // for the next frame of a stream that it opened | the stream is closed
	Stall     = 5 * time.Second  // for the next frame of an answer | another member is asked
	Fruitless = 15 * time.Second // for a new block in a sync: old ones must not hold others up | another member is asked
	Compare   = 30 * time.Second // for a step of a comparison | the comparison fails
	Silent    = 5 * time.Second  // for a sign of life | it is pinged
	Dead      = 3 * time.Second  // for the answer to a ping, and longer if the last one took long | its connections are closed
)

// What counts as progress.
const (
	LeastBytes = 2 << 10          // bytes on a stream, after which its time starts again | the stream is closed when its time is over
	Queued     = 5 * time.Minute  // how long a stream may wait behind other bytes of the connection, or at a relay | the same
	Lull       = 30 * time.Second // how long a slow line may carry nothing | the times above apply
)
