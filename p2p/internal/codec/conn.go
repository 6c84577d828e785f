package codec

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"syncagent/p2p/limits"
)

// Stream is the part of a libp2p stream that a Conn needs.
type Stream interface {
	io.Reader
	io.Writer
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// Conn reads and writes the frames of one stream. One goroutine may read while others write.
type Conn struct {
	s            Stream
	r            *bufio.Reader
	OnRead       func(kind byte, payload []byte) ([]byte, error) // is called with each frame that was read, and returns its payload
	PendingHello func() error                                    // reads the peer's hello, before anything else is read; nil afterwards
	From         string                                          // the address from which the peer has opened the stream, if it has done so directly

	mu  sync.Mutex // one write at a time
	buf []byte
}

// NewConn returns a Conn on s. onRead may be nil.
func NewConn(s Stream, onRead func(kind byte, payload []byte) ([]byte, error)) *Conn {
	return &Conn{s: s, r: bufio.NewReader(s), OnRead: onRead}
}

// Read waits up to idle for the next frame, or without a limit if idle is zero. The payload has to follow within limits.Frame.
// The Stream may extend both times while it sees progress.
func (f *Conn) Read(idle time.Duration) (kind byte, payload []byte, err error) {
	if err := f.AwaitHello(); err != nil {
		return 0, nil, err
	}
	var deadline time.Time
	if idle > 0 {
		deadline = time.Now().Add(idle)
	}
	if err := f.s.SetReadDeadline(deadline); err != nil {
		return 0, nil, err
	}
	kind, err = f.r.ReadByte()
	if err != nil {
		return 0, nil, err
	}
	if err := f.s.SetReadDeadline(time.Now().Add(limits.Frame)); err != nil {
		return 0, nil, err
	}
	payload, err = ReadPayload(f.r, MaxFrame)
	if err == nil && f.OnRead != nil {
		payload, err = f.OnRead(kind, payload)
	}
	return kind, payload, err
}

// Next returns the next frame of an answer, which must have one of these types and begin within the time. Other frames are skipped
// and do not extend the time, or a peer could keep the asker waiting forever. A refusal is an error.
func (f *Conn) Next(within time.Duration, kinds ...byte) (kind byte, payload []byte, err error) {
	if err := f.AwaitHello(); err != nil { // it has a time of its own
		return 0, nil, err
	}
	end := time.Now().Add(within)
	for left := within; left > 0; left = time.Until(end) {
		kind, payload, err = f.Read(left)
		if err != nil || slices.Contains(kinds, kind) {
			return kind, payload, err
		}
		if kind == FrameRefuse {
			return 0, nil, Refusal(payload)
		}
	}
	return 0, nil, os.ErrDeadlineExceeded
}

// AwaitHello reads the peer's hello unless that was done before.
func (f *Conn) AwaitHello() error {
	readHello := f.PendingHello
	if readHello == nil {
		return nil
	}
	f.PendingHello = nil // it calls read
	return readHello()
}

// ReadPayload reads a length (u32) and that many bytes. Whatever the length claims, it allocates no more than a few times the bytes
// that arrived.
func ReadPayload(r io.Reader, most uint32) ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, noEOF(err)
	}
	n := binary.BigEndian.Uint32(head[:])
	if n > most {
		return nil, Invalidf("length %d is over the limit of %d", n, most)
	}
	b := make([]byte, min(n, SmallPayload))
	if _, err := io.ReadFull(r, b); err != nil || n <= SmallPayload {
		return b, noEOF(err)
	}
	whole := make([]byte, n)
	_, err := io.ReadFull(r, whole[copy(whole, b):])
	return whole, noEOF(err)
}

// noEOF turns an end of the stream inside a frame into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Write sends one frame, whose payload is given in parts. It blocks on the flow control of the stream, for
// limits.Frame unless the Stream extends that.
func (f *Conn) Write(kind byte, payload ...[]byte) error {
	size := 0
	for _, part := range payload {
		size += len(part)
	}
	if size > MaxFrame {
		return fmt.Errorf("frame of %d bytes is over the limit of %d", size, MaxFrame)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.s.SetWriteDeadline(time.Now().Add(limits.Frame)); err != nil {
		return err
	}
	f.buf = append(f.buf, kind)
	f.buf = binary.BigEndian.AppendUint32(f.buf, uint32(size))
	for _, part := range payload {
		if len(part) <= SmallPayload { // sent together with what comes before it
			f.buf = append(f.buf, part...)
			continue
		}
		if err := f.flush(); err != nil {
			return err
		}
		if _, err := f.s.Write(part); err != nil { // a copy would cost more than another write
			return err
		}
	}
	return f.flush()
}

// Queue holds a small frame back until the next Write, so that both share a packet.
func (f *Conn) Queue(kind byte, payload []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.buf = append(f.buf, kind)
	f.buf = binary.BigEndian.AppendUint32(f.buf, uint32(len(payload)))
	f.buf = append(f.buf, payload...)
}

func (f *Conn) flush() error {
	if len(f.buf) == 0 {
		return nil
	}
	_, err := f.s.Write(f.buf)
	f.buf = f.buf[:0]
	if cap(f.buf) > SmallPayload {
		f.buf = nil // kept streams are idle most of the time
	}
	return err
}

// Raw returns the rest of the stream, after the frames that were read, as a connection. Closing it only interrupts reads and writes:
// the owner of the Conn ends the stream.
func (f *Conn) Raw() net.Conn { return &rawConn{f} }

// rawConn is what follows the frames of a stream, as a connection. The owner of the frames ends the stream.
type rawConn struct{ *Conn }

func (p *rawConn) Read(b []byte) (int, error) {
	if err := p.AwaitHello(); err != nil {
		return 0, err
	}
	return p.r.Read(b)
}

func (p *rawConn) Write(b []byte) (int, error) { return p.s.Write(b) }

func (p *rawConn) SetReadDeadline(t time.Time) error { return p.s.SetReadDeadline(t) }

func (p *rawConn) SetWriteDeadline(t time.Time) error { return p.s.SetWriteDeadline(t) }

func (p *rawConn) SetDeadline(t time.Time) error {
	return errors.Join(p.s.SetReadDeadline(t), p.s.SetWriteDeadline(t))
}

func (p *rawConn) Close() error { return p.SetDeadline(time.Now()) }

func (p *rawConn) LocalAddr() net.Addr { return nil }

func (p *rawConn) RemoteAddr() net.Addr { return nil }
