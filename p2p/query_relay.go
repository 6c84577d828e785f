package p2p

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/sec"

	"syncagent/internal/record"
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
// Only the asker knows whether an answer is still arriving: it may be queued at a relay, in front of a slow line. So the asker ends a
// stream that has stalled, and the member and the relays wait for limits.Queued. If they ended it, the queued bytes would be lost.
const protoRelay = "/syncagent/relay/1" // as protoSync, by agents that know relays

// forRelayed are the frames that a member may send through a relay.
var forRelayed = []byte{
	codec.FramePing, codec.FrameProgress, codec.FrameReport, codec.FrameCompare, codec.FrameNear, codec.FrameRelay,
	codec.FrameWants, codec.FrameChunkWants, codec.FrameHolds, codec.FrameAllHeads,
}

// serveRelay joins the rest of an asker's stream with one to the member that it names, until one of them ends or both are idle.
func (q *querier) serveRelay(ctx context.Context, s *session, f *codec.Conn, payload []byte) error {
	keys, err := codec.ParseKeys(payload)
	if err != nil || len(keys) != 1 {
		return codec.Invalidf("want one member to reach, got %d bytes", len(payload))
	}
	to := q.sessions.member(keys[0])
	if to == nil {
		return f.Write(codec.FrameRefuse, []byte("not connected"))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(limits.Queued, cancel)
	defer idle.Stop()
	return q.meter.of(to.id).Relayed.Do(ctx, func() error {
		out, done, err := q.open(ctx, to, protoRelay)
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
		join := func(into, from net.Conn) {
			_, err := io.Copy(into, countingReader{from, func(bytes int) {
				idle.Reset(limits.Queued)
				s.use()
				to.use()
				q.meter.throttle(ctx, s, bytes)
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

// acceptRelayed serves the requests of a member that come over another one.
func (ss *streams) acceptRelayed(ctx context.Context, relay *session, f *codec.Conn, serve server) error {
	secured, cancel := context.WithTimeout(ctx, limits.Frame) // the handshake crosses all lines three times
	defer cancel()
	c, err := ss.secure.SecureInbound(secured, f.Raw(), "")
	if err != nil {
		return err
	}
	key, err := record.PublicKeyOf(c.RemotePeer())
	if err != nil {
		return err
	}
	if ss.gate.IsMember(c.RemotePeer()) {
		ss.relayed.noteCall(key, relay)
	}
	s := newSession(key, member)
	s.relayed = true
	s.relay = relay.id
	s.line.SetPatience(limits.Queued)
	return ofAnotherPeer(ss.accept(ctx, s, s.line.Patient(c), protoRelay, member, serve))
}

// transferWait is how long a request for values through a relay waits for its turn. Meanwhile it holds a place of the relay.
const transferWait = 500 * time.Millisecond

// beginRelayedTransfer keeps slow transfers from taking all places that a relay has for this host, so that questions still pass. The
// relay cannot tell the two apart. After an error, the asker comes back in a few seconds.
func (ss *streams) beginRelayedTransfer(ctx context.Context, s *session) (end func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, transferWait)
	defer cancel()
	places := ss.meter.of(s.relay).Transfers
	return places.Leave, places.Enter(ctx)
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
func (ss *streams) openRelayed(ctx, opening context.Context, s *session) (stream, error) {
	over := ss.meter.of(s.over.id).Relayed
	if err := over.Enter(opening); err != nil {
		return nil, err
	}
	f, done, err := ss.open(ctx, s.over, protoRelay)
	if err != nil {
		over.Leave()
		ss.routes.forget(s)
		return nil, deadRouteError{err}
	}
	once := sync.OnceFunc(over.Leave)
	end := func(err error) { done(err); once() }
	err = f.Write(codec.FrameRelay, s.key[:])
	if err == nil {
		var c sec.SecureConn
		c, err = ss.secure.SecureOutbound(opening, f.Raw(), s.id)
		if err == nil {
			return &relayedStream{c, end}, nil
		}
	}
	end(err)
	ss.routes.forget(s)
	return nil, deadRouteError{err}
}

// deadRouteError says why a relay no longer leads to a member. Another one may.
type deadRouteError struct{ error }

func (e deadRouteError) Unwrap() error { return e.error }

// relayedStream is a stream to a member over others.
type relayedStream struct {
	sec.SecureConn
	end func(error)
}

func (s *relayedStream) Reset() error { s.end(io.ErrClosedPipe); return nil }
func (s *relayedStream) Close() error { s.end(nil); return nil }
