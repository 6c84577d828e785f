package p2p

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// A comparison covers what two members show and both may read. Paths fall into buckets by their path keys. Each side sends the
// number of entries in every bucket and a sum over their versions, and then the paths and versions of the buckets that differ.
// So a comparison costs two round trips and a look at every entry, whatever differs.
const (
	maxListed     = 200_000   // entries of buckets that differ, about; buckets beyond it are not listed
	listedTarget  = 256 << 10 // bytes in a frame, before compression
	comparedBytes = 64        // that a peer is charged for each entry

	// keepAliveEvery is after how many entries the asker hears that its answer is still being made. It waits for limits.Compare, and a
	// look at a million entries may take longer.
	keepAliveEvery = 10_000
)

// Difference is a path at which two agents show different versions. A zero version means that the agent shows nothing there.
type Difference struct {
	Path        string
	Here, There record.Version
}

// Comparison is the result of a comparison with a peer.
type Comparison struct {
	SameBlocks, SamePolicy bool
	Settled                bool         // on both sides: nothing is missing or waits to be judged
	Here, There            int64        // entries that were compared
	Withheld               int64        // entries shown here that the peer may not read
	Paths                  []Difference // in order
	More                   bool         // there are more
}

func (an *answerer) bucketOf(path string) (i int, k record.Tag) {
	k = an.network.PathKey(path)
	return int(binary.BigEndian.Uint16(k[:]) >> 4), k
}

// sumUp calls alive after every keepAliveEvery entries, and ends with its error.
func (an *answerer) sumUp(reader record.PublicKey, alive func() error) (b *codec.Summary, withheld int64, err error) {
	b = &codec.Summary{Note: shownNote(an.replica)}
	seen := 0
	withheld, err = an.listing(reader, func(e progress.PathVersion) error {
		seen++
		if seen%keepAliveEvery == 0 {
			if err := alive(); err != nil {
				return err
			}
		}
		i, k := an.bucketOf(e.Path)
		h := sha256.Sum256(e.Version.Append(k[:]))
		b.Of[i].Count++
		for j := range b.Of[i].Sum {
			b.Of[i].Sum[j] ^= h[j]
		}
		return nil
	})
	return b, withheld, err
}

// serveCompare answers one step of a comparison: the buckets, or what some of them hold.
func (an *answerer) serveCompare(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	seen := 0
	err := an.meter.of(s.id).Comparisons.Do(ctx, func() (err error) {
		seen, err = an.answerCompare(s, f, payload)
		return err
	})
	an.meter.throttle(ctx, s, seen*comparedBytes) // it has its answer; the next one waits
	return err
}

// answerCompare returns how many entries it went over. One comparison at a time does so; another one may while this one waits
// for its reader.
func (an *answerer) answerCompare(s *session, f *codec.Conn, payload []byte) (seen int, err error) {
	an.comparing <- struct{}{}
	defer func() { <-an.comparing }()
	write := func(kind byte, payload []byte) error {
		<-an.comparing
		defer func() { an.comparing <- struct{}{} }()
		return f.Write(kind, payload)
	}
	if len(payload) == 0 {
		b, withheld, err := an.sumUp(s.key, func() error { return write(codec.FrameListed, codec.Compress(nil)) })
		if err != nil {
			return 0, err
		}
		seen = int(withheld)
		for i := range b.Of {
			seen += int(b.Of[i].Count)
		}
		return seen, write(codec.FrameCompare, b.Encode())
	}
	if len(payload) != codec.Buckets/8 {
		return 0, codec.Invalidf("choice of buckets of %d bytes", len(payload))
	}
	var part []byte
	flush := func() error {
		err := write(codec.FrameListed, codec.Compress(part))
		part = part[:0]
		return err
	}
	withheld, err := an.listing(s.key, func(e progress.PathVersion) error {
		seen++
		if i, _ := an.bucketOf(e.Path); payload[i/8]&(1<<(i%8)) != 0 {
			part = codec.AppendPathVersion(part, e)
		}
		if len(part) < listedTarget && seen%keepAliveEvery != 0 {
			return nil
		}
		return flush()
	})
	seen += int(withheld)
	if err == nil {
		err = flush()
	}
	if err != nil {
		return seen, err
	}
	return seen, write(codec.FrameDone, nil)
}

// Compare returns the paths at which a peer shows another version than this agent, among those that both may read by
// the policies of both. What changes meanwhile may count as a difference. It tells read whenever this agent or the peer has read
// some more entries; the two alternate, twice at most.
func (n *Node) Compare(ctx context.Context, peer record.PublicKey, read func(there bool, entries int)) (c Comparison, err error) {
	s, err := n.querier.reach(ctx, peer)
	if err != nil {
		return c, err
	}
	ours, withheld, err := n.answerer.sumUp(peer, func() error {
		read(false, keepAliveEvery)
		return ctx.Err()
	})
	if err != nil {
		return c, err
	}
	f, done, err := n.streams.open(ctx, s, protoSync)
	if err != nil {
		return c, err
	}
	defer func() { done(err) }()
	if err := f.Write(codec.FrameCompare, nil); err != nil {
		return c, err
	}
	onRead := f.OnRead
	f.OnRead = func(kind byte, payload []byte) ([]byte, error) {
		if kind == codec.FrameListed { // before the buckets, it is a keep-alive
			read(true, keepAliveEvery)
		}
		return onRead(kind, payload)
	}
	payload, err := await(f, codec.FrameCompare, limits.Compare)
	f.OnRead = onRead
	if err != nil {
		return c, err
	}
	theirs, err := codec.ParseSummary(payload)
	if err != nil {
		return c, err
	}
	c = Comparison{SameBlocks: ours.Note.Blocks == theirs.Note.Blocks, SamePolicy: ours.Note.Policy == theirs.Note.Policy,
		Settled: ours.Note.Settled && theirs.Note.Settled, Withheld: withheld}
	choice := make([]byte, codec.Buckets/8)
	listed := 0
	for i := range ours.Of {
		c.Here, c.There = c.Here+int64(ours.Of[i].Count), c.There+int64(theirs.Of[i].Count)
		switch {
		case ours.Of[i] == theirs.Of[i]:
		case listed > maxListed:
			c.More = true
		default:
			choice[i/8] |= 1 << (i % 8)
			listed += int(max(ours.Of[i].Count, theirs.Of[i].Count))
		}
	}
	if listed > 0 {
		c.Paths, err = n.answerer.listDifferences(f, peer, choice, read)
	}
	return c, err
}

// listDifferences compares the chosen buckets path by path.
func (an *answerer) listDifferences(f *codec.Conn, peer record.PublicKey, choice []byte, read func(there bool, entries int)) (found []Difference, err error) {
	chosen := func(path string) bool { i, _ := an.bucketOf(path); return choice[i/8]&(1<<(i%8)) != 0 }
	if err := f.Write(codec.FrameCompare, choice); err != nil {
		return nil, err
	}
	here := map[string]record.Version{}
	if _, err := an.listing(peer, func(e progress.PathVersion) error {
		read(false, 1)
		if chosen(e.Path) {
			here[e.Path] = e.Version
		}
		return nil
	}); err != nil {
		return nil, err
	}
	for total := 0; ; {
		payload, err := await(f, codec.FrameListed, limits.Compare)
		if err != nil {
			return nil, err
		}
		if payload == nil {
			break
		}
		list, err := codec.ParseListed(payload)
		if err != nil {
			return nil, err
		}
		read(true, len(list))
		total += len(list)
		if total > 4*maxListed {
			return nil, codec.Invalidf("more entries than were asked for")
		}
		for _, e := range list {
			if v, ok := here[e.Path]; !ok || v != e.Version {
				found = append(found, Difference{Path: e.Path, Here: v, There: e.Version})
			}
			delete(here, e.Path)
		}
	}
	for path, v := range here {
		found = append(found, Difference{Path: path, Here: v})
	}
	slices.SortFunc(found, func(a, b Difference) int { return strings.Compare(a.Path, b.Path) })
	return found, nil
}
