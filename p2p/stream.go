package p2p

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/multiformats/go-multistream"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

var errNoMember = errors.New("the peer is no member any more")

// handle serves a protocol to peers of at least this role: hello first, then serve.
func (n *Node) handle(ctx context.Context, proto protocol.ID, least role, serve func(context.Context, *session, *codec.Conn) error) {
	n.host.SetStreamHandler(proto, func(st network.Stream) {
		p := st.Conn().RemotePeer()
		n.connected(ctx, p) // the notification may come later
		s := n.session(p)
		if s == nil || !n.enter() {
			_ = st.Reset()
			return
		}
		defer n.handlers.Done()
		stop := context.AfterFunc(ctx, func() { _ = st.Reset() })
		defer stop()
		err := n.accept(ctx, s, s.line.Patient(st), proto, least, serve)
		if err == nil || errors.Is(err, io.EOF) {
			_ = st.Close()
			return
		}
		_ = st.Reset()
		n.log.Debug("stream ended", "peer", p, "protocol", proto, "err", err)
	})
}

// accept serves a stream that the peer opened, directly or over others. If the error is the peer's fault, it counts a violation.
func (n *Node) accept(ctx context.Context, s *session, st codec.Stream, proto protocol.ID, least role, serve func(context.Context, *session, *codec.Conn) error) (err error) {
	used := n.limits.Of(s.id)
	if !used.OpenStream() {
		return errors.New("the peer has too many streams")
	}
	defer used.CloseStream()
	defer func() { n.penalize(s, err) }()
	f := codec.NewConn(st, n.takeFrame(ctx, s))
	if n.gate.role(s.id) < least {
		return f.Write(codec.FrameRefuse, []byte("not a member"))
	}
	if err := n.readHello(s, f); err != nil {
		return err
	}
	if err := f.Write(codec.FrameHello, n.hello(proto != protoEntry).Encode()); err != nil {
		return err
	}
	return serve(ctx, s, f)
}

// stream is the part of a libp2p stream that is needed once it has a protocol.
type stream interface {
	codec.Stream
	Close() error
	Reset() error
}

// openStream opens a stream to a peer and says hello. The peer's hello is read only before the first
// frame that is read: a request does not wait for it, which saves a round trip. Call done when the stream is no longer
// needed, with the error if the peer's answer was not read to its end: the peer is then told to stop, as otherwise it waits
// until it may send on, and has no time for the next request. If the error is the peer's fault, done counts a violation.
func (n *Node) openStream(ctx context.Context, s *session, proto protocol.ID) (f *codec.Conn, done func(error), err error) {
	openCtx, cancel := context.WithTimeout(ctx, time.Duration(s.hops())*limits.Hello)
	defer cancel()
	var st stream
	if s.over != nil {
		st, err = n.querier.openRelayed(ctx, openCtx, s)
	} else {
		st, err = n.newStream(openCtx, s.id, proto)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("open stream %s: %w", proto, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = st.Reset() })
	done = func(err error) {
		stop()
		if err != nil {
			_ = st.Reset()
			n.penalize(s, err)
		}
		_ = st.Close() // what was written is still sent
	}
	f = codec.NewConn(s.line.Patient(st), n.takeFrame(ctx, s))
	err = f.Write(codec.FrameHello, n.hello(proto != protoEntry).Encode())
	if err != nil {
		done(err)
		return nil, nil, fmt.Errorf("say hello on %s: %w", proto, err)
	}
	f.PendingHello = func() error {
		if err := n.readHello(s, f); err != nil {
			return fmt.Errorf("wait for hello on %s: %w", proto, err)
		}
		return nil
	}
	return f, done, nil
}

// newStream opens a stream whose protocol is named by the first write. The library's own NewStream does the same only after
// it has learned which protocols the peer has: a wasted round trip, as all agents have the same.
func (n *Node) newStream(ctx context.Context, to peer.ID, proto protocol.ID) (stream, error) {
	st, err := n.host.Network().NewStream(network.WithNoDial(ctx, "sessions only"), to)
	if err != nil {
		return nil, err
	}
	if err := st.SetProtocol(proto); err != nil {
		_ = st.Reset()
		return nil, err
	}
	return &lazyStream{st, multistream.NewMSSelect(st, proto)}, nil
}

// lazyStream sends the name of its protocol with the first bytes that are written, and reads the peer's before the first
// bytes that are read.
type lazyStream struct {
	network.Stream
	named multistream.LazyConn
}

func (s *lazyStream) Read(b []byte) (int, error)  { return s.named.Read(b) }
func (s *lazyStream) Write(b []byte) (int, error) { return s.named.Write(b) }

// Close may wait for the peer to name the protocol: the peer cannot send it after we have closed the stream.
func (s *lazyStream) Close() error {
	_ = s.SetReadDeadline(time.Now().Add(limits.Hello))
	return s.named.Close()
}

func (n *Node) hello(withRecord bool) *codec.Hello {
	h := &codec.Hello{Network: n.o.Network, Format: record.LastFormat, Milli: n.agentMilli(),
		Incarnation: n.replica.Incarnation(), Version: n.o.Version, Name: n.o.Name}
	if withRecord {
		r, _ := n.book.Get(n.self.PeerID())
		h.Record = r.Signed
	}
	return h
}

// readHello waits for the peer's hello and notes what it says.
func (n *Node) readHello(s *session, f *codec.Conn) error {
	for range 8 { // unknown frames may come before it, but not without end
		kind, payload, err := f.Read(limits.Hello)
		switch {
		case err != nil:
			return err
		case kind == codec.FrameRefuse:
			return codec.Refusal(payload)
		case kind != codec.FrameHello:
			continue
		}
		h, err := codec.ParseHello(payload)
		if err != nil {
			return err
		}
		if h.Network != n.o.Network {
			_ = f.Write(codec.FrameRefuse, []byte("another network"))
			n.gate.logOtherNetwork(s.id, h.Network)
			return fmt.Errorf("peer belongs to network %s", h.Network)
		}
		n.noteHello(s, h)
		return nil
	}
	return codec.Invalidf("no hello")
}

func (n *Node) noteHello(s *session, h *codec.Hello) {
	n.noteTime(s, h.Milli)
	if s.role == member && n.gate.refusals(s.id).count > 0 { // the log did not say so when it connected
		n.log.Info("peer connected", "peer", s.id, "member", true)
	}
	n.gate.resetHangUps(s.id)
	signed := h.Record
	h.Record = nil
	s.mu.Lock()
	s.hello = h
	s.mu.Unlock()
	if s.role != member {
		return
	}
	n.replica.Met(s.key, h.Format)
	if len(signed) > 0 {
		n.addrs.noteOwnRecord(s, signed)
	}
}
