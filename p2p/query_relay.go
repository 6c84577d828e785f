package p2p

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/sec"
	"golang.org/x/sync/errgroup"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// Agents are not connected to all others: some have no route to each other, and in a large network each dials a part only. A
// question or a request for values to such a member goes over one that both are connected to, the relay, or over several.
//
// Asker and member make a secure connection with the keys of their identities through a stream of the relay. So the relay learns
// who asks whom and how much, and can neither read nor forge anything. The member lets such an asker ask questions
// and fetch values, with the rights that it has everywhere. Blocks need no relay: every member passes them on.
//
// Who can be a relay is asked when somebody wants to know, and costs nothing otherwise.
const (
	protoRelay = "/syncagent/relay/1" // as protoSync, by agents that know relays

	maxRelays   = 16              // between two members
	searchers   = 16              // members that are asked at a time
	searchWait  = time.Second     // for the answer of one
	searchAgain = 3 * time.Second // so long who was not found is away

	// A search for holders of values has no caller that waits, and has to pass slow lines. If it fails it is repeated without end, so
	// it rests for each member that it has asked, and for each key that it has sent.
	patientWait   = 2 * limits.Hello
	restPerMember = 250 * time.Millisecond
	restPerKey    = 2 * time.Millisecond
)

// forRelayed are the frames that a member may send through a relay.
var forRelayed = []byte{
	codec.FramePing, codec.FrameProgress, codec.FrameReport, codec.FrameCompare, codec.FrameNear, codec.FrameRelay,
	codec.FrameWants, codec.FrameChunkWants,
}

// reach returns the session of a member. If this agent is not connected to it, that is one for questions only.
func (q *querier) reach(ctx context.Context, member record.PublicKey) (*session, error) {
	known := func() (s *session, old bool) {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.indirect[member], time.Since(q.searched) > searchAgain
	}
	if s := q.n.memberSession(member); s != nil {
		return s, nil
	}
	s, old := known()
	if s == nil && old && q.n.isRunning() && q.n.replica.Rights().Member(member) {
		select {
		case <-q.searches.DoChan("", func() (any, error) { q.searchAll(); return nil, nil }):
		case <-ctx.Done():
			return nil, errNoAnswer
		}
		s, _ = known()
	}
	if s == nil {
		return nil, q.n.unreachableError(member)
	}
	return s, nil
}

// searchAll looks for ways to all members that are not connected.
func (q *querier) searchAll() {
	if !q.n.enter() {
		return
	}
	defer q.n.handlers.Done()
	found, _ := q.search(context.Background(), q.n.replica.Rights().Members(), searchWait)
	q.mu.Lock()
	q.indirect, q.searched = found, time.Now()
	q.mu.Unlock()
}

// searchFor looks for ways to these members, and returns how long to rest if it has to be repeated.
func (q *querier) searchFor(ctx context.Context, goals []record.PublicKey) (rest time.Duration) {
	found, rest := q.search(ctx, goals, patientWait)
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.Copy(q.indirect, found)
	return searchAgain + rest
}

// search asks the members that can be reached, the nearest first, which of the others they are connected to. It ends when it has
// found the goals. Each member has so long to answer.
func (q *querier) search(ctx context.Context, goals []record.PublicKey, wait time.Duration) (found map[record.PublicKey]*session, rest time.Duration) {
	missing := map[record.PublicKey]bool{}
	for _, k := range q.n.replica.Rights().Members() {
		if k != q.n.self && q.n.memberSession(k) == nil {
			missing[k] = true
		}
	}
	found = map[record.PublicKey]*session{}
	var mu sync.Mutex
	ctx, done := context.WithCancel(ctx)
	defer done()
	endIfAllFound := func() {
		if !slices.ContainsFunc(goals, func(k record.PublicKey) bool { return missing[k] }) {
			done()
		}
	}
	endIfAllFound()
	for relays, hops := q.n.members(), 0; hops < maxRelays && len(relays) > 0; hops++ {
		var next []*session
		var all errgroup.Group
		all.SetLimit(searchers)
		for _, relay := range relays {
			all.Go(func() error {
				if ctx.Err() != nil {
					return ctx.Err()
				}
				mu.Lock()
				wanted := slices.Collect(maps.Keys(missing))
				mu.Unlock()
				near, _ := q.askNear(ctx, relay, wanted, wait) // an older agent, or one that is going away, knows nobody
				mu.Lock()
				defer mu.Unlock()
				rest += restPerMember + time.Duration(len(wanted))*restPerKey
				for _, k := range near {
					if missing[k] {
						delete(missing, k)
						found[k] = newSession(k, member)
						found[k].over = relay
						next = append(next, found[k])
					}
				}
				endIfAllFound()
				return nil
			})
		}
		_ = all.Wait()
		relays = next
	}
	return found, rest
}

// indirectSession returns the session of a member that the last search found behind a relay, or nil.
func (q *querier) indirectSession(member record.PublicKey) *session {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.indirect[member]
}

// forgetRoute forgets how a member was reached that cannot be reached any more, so that the next question looks for another way.
func (q *querier) forgetRoute(s *session) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if known := q.indirect[s.key]; known != nil && known.over == s.over {
		delete(q.indirect, s.key)
		q.searched = time.Time{}
	}
}

// askNear returns those of the members that another one is connected to.
func (q *querier) askNear(ctx context.Context, s *session, of []record.PublicKey, wait time.Duration) ([]record.PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	answer, err := q.ask(ctx, s, protoRelay, codec.FrameNear, codec.EncodeKeys(of))
	if err != nil {
		return nil, err
	}
	near, err := codec.ParseKeys(answer)
	q.n.penalize(s, err)
	return near, err
}

func (q *querier) serveNear(f *codec.Conn, payload []byte) error {
	of, err := codec.ParseKeys(payload)
	if err != nil {
		return err
	}
	return f.Write(codec.FrameNear, codec.EncodeKeys(slices.DeleteFunc(of, func(k record.PublicKey) bool { return q.n.memberSession(k) == nil })))
}

// serveRelay joins the rest of an asker's stream with one to the member that it names, until one of them ends or both are idle.
func (q *querier) serveRelay(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	keys, err := codec.ParseKeys(payload)
	if err != nil || len(keys) != 1 {
		return codec.Invalidf("want one member to reach, got %d bytes", len(payload))
	}
	to := q.n.memberSession(keys[0])
	if to == nil {
		return f.Write(codec.FrameRefuse, []byte("not connected"))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(limits.Idle, cancel)
	defer idle.Stop()
	return q.n.limits.Of(to.id).Relayed.Do(ctx, func() error {
		out, done, err := q.n.openStream(ctx, to, protoRelay)
		if err != nil {
			return err
		}
		defer func() { done(err) }()
		err = out.Write(codec.FrameRelayed)
		if err != nil {
			return err
		}
		err = out.AwaitHello()
		if err != nil {
			return ofAnotherPeer(err)
		}
		asker, asked := f.Raw(), out.Raw()
		_ = errors.Join(asker.SetDeadline(time.Time{}), asked.SetDeadline(time.Time{})) // ctx ends both
		ended := make(chan error, 2)
		join := func(to, from net.Conn) {
			_, err := io.Copy(to, countingReader{from, func(bytes int) {
				idle.Reset(limits.Idle)
				q.n.throttle(ctx, s, bytes)
			}})
			ended <- err
		}
		var both sync.WaitGroup
		both.Go(func() { join(asked, asker) })
		both.Go(func() { join(asker, asked) })
		err = <-ended
		_ = errors.Join(asker.SetDeadline(time.Now()), asked.SetDeadline(time.Now())) // ends the other direction
		both.Wait()
		return err
	})
}

// countingReader reports the size of each read.
type countingReader struct {
	io.Reader
	count func(bytes int)
}

func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.count(n)
	return n, err
}

// serveRelayed answers the requests of a member that come over another one.
func (q *querier) serveRelayed(ctx context.Context, f *codec.Conn) error {
	secured, cancel := context.WithTimeout(ctx, limits.Hello)
	defer cancel()
	c, err := q.secure.SecureInbound(secured, f.Raw(), "")
	if err != nil {
		return err
	}
	key, err := record.PublicKeyOf(c.RemotePeer())
	if err != nil {
		return err
	}
	s := newSession(key, member)
	s.relayed = true
	s.line.SetPatience(limits.Idle)
	return ofAnotherPeer(q.n.accept(ctx, s, c, protoRelay, member, q.n.serveMember))
}

// ofAnotherPeer returns err so that it does not count as a violation by the peer whose stream it ends.
func ofAnotherPeer(err error) error {
	if errors.Is(err, codec.ErrInvalid) {
		return errors.New(err.Error())
	}
	return err
}

// openRelayed opens a stream to a member that this agent is not connected to. It takes until opening ends at most, and the stream
// lasts until ctx ends.
func (q *querier) openRelayed(ctx, opening context.Context, s *session) (stream, error) {
	over := q.n.limits.Of(s.over.id).Relayed
	if err := over.Enter(opening); err != nil {
		return nil, err
	}
	f, done, err := q.n.openStream(ctx, s.over, protoRelay)
	if err != nil {
		over.Leave()
		q.forgetRoute(s)
		return nil, err
	}
	once := sync.OnceFunc(over.Leave)
	end := func(err error) { done(err); once() }
	err = f.Write(codec.FrameRelay, s.key[:])
	if err == nil {
		var c sec.SecureConn
		c, err = q.secure.SecureOutbound(opening, f.Raw(), s.id)
		if err == nil {
			return &relayedStream{c, end}, nil
		}
	}
	end(err)
	q.forgetRoute(s)
	return nil, err
}

// relayedStream is a stream to a member over others.
type relayedStream struct {
	sec.SecureConn
	end func(error)
}

func (s *relayedStream) Reset() error { s.end(io.ErrClosedPipe); return nil }
func (s *relayedStream) Close() error { s.end(nil); return nil }
