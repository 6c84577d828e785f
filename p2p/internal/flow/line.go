// Package flow tells a slow line from a dead one, and keeps a slow line from carrying the same data twice.
//
// A frame takes minutes on a slow line, and over TCP everything else on the connection waits behind it: greetings, pongs, the answers
// on other streams. So no fixed time says that a peer is gone. A Line counts the bytes of a peer below all framing, and moves the
// deadlines of its streams while they arrive. A Lane decides whether another peer is asked while a transfer is slow.
//
// Every wait still ends: see limits.LeastBytes and limits.Queued. The package starts no goroutines. The reads and writes of a stream,
// Transfer.Next, Lane.Check and the waits of a Lane block; nothing else does.
//
// A connection that is silent for five seconds is pinged, and closed if no answer comes within three seconds, or later if the host
// has answered slowly before.
//
// While a transfer is slow, the agent fetches a few packets from another peer. If they come much faster, the peer is slow, and the
// others are asked beside it. If not, this host's own line is full, and the others wait: they would send the same data. For that
// reason entries of more than 32 KiB in all stay out of gossip, and are pushed only over a line that has just proved fast.
package flow

import (
	"sync"
	"time"

	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

const (
	packet      = 512      // bytes in a sample that are part of a transfer: less than any full packet, more than pings and digests
	slowSamples = 3        // with such bytes and no whole frame make a line slow
	piece       = 32 << 10 // bytes that are written under one deadline
)

// Line is the path to one peer, over all its connections. The zero value is ready, and safe for concurrent use.
type Line struct {
	mu        sync.Mutex
	counter   uint64    // as of the last sample
	sampled   time.Time // when that was
	received  uint64    // bytes in all samples; unlike counter, it does not fall when a connection ends
	rate      float64   // bytes a second: the recent peak, which fades, so that a lost packet does not hide it
	whole     bool      // a frame was completed since the last sample
	partial   int       // signs of progress since the last whole frame
	moved     time.Time // the last such sign
	arrived   time.Time // the last sample in which part of a frame came from the peer
	slowUntil time.Time
	least     time.Duration          // see SetPatience
	crowded   bool                   // see SetCrowded
	blocked   map[*deadline]struct{} // of the reads and writes that are under way
}

// Completed notes that a whole frame or gossip message has come from the peer.
func (l *Line) Completed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.whole, l.partial = true, 0
}

// Sample takes the number of bytes that the peer's connections have received so far. Call it about once a second. It reports whether
// part of a frame is arriving; the peer should then be told, because it cannot see its bytes leave the queues on the way.
//
// Bytes count only in a second in which no frame was completed. Otherwise steady gossip would keep a stream alive on which the peer
// has stopped answering.
func (l *Line) Sample(counter uint64) (arriving bool) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	bytes := counter - min(l.counter, counter)
	l.received += bytes
	elapsed := time.Second
	if !l.sampled.IsZero() {
		elapsed = max(elapsed, now.Sub(l.sampled))
	}
	l.rate = max(float64(bytes)/elapsed.Seconds(), l.rate*3/4)
	arriving = bytes >= packet && !l.whole
	l.counter, l.sampled, l.whole = counter, now, false
	if arriving {
		l.arrived = now
		l.progress(now)
	}
	return arriving
}

// LastArriving returns when Sample last saw part of a frame arrive, or zero.
func (l *Line) LastArriving() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.arrived
}

// PeerReceives notes that the peer has reported part of a frame arriving from this host.
func (l *Line) PeerReceives() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.progress(time.Now())
}

// progress gives reads and writes more time: they may be queued behind the frame that is under way. A stream that is moving bytes
// is not queued, so only its own pace counts. Otherwise the framing around single bytes would keep it alive.
func (l *Line) progress(now time.Time) {
	l.moved = now
	l.partial++
	if l.partial >= slowSamples {
		l.slowUntil = now.Add(limits.Lull)
	}
	for d := range l.blocked {
		if !d.moving && now.Sub(d.renewed) < limits.Queued {
			_ = d.set(now.Add(l.patience(d.allowance))) // a stream that has ended reports that itself
		}
		d.moving = false
	}
}

// SetCrowded says whether a transfer from another peer fills this host's line, so that this peer's packets get lost behind it.
func (l *Line) SetCrowded(crowded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.crowded = crowded
}

// SetPatience makes every wait at least so long. It is for a peer behind relays: a slow line on the way cannot be seen from here.
func (l *Line) SetPatience(least time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.least = least
}

// patience returns how long to wait in place of the usual time. A slow or crowded line gets limits.Lull at least: its queues
// overflow, and the transport pauses for seconds before it repeats a lost packet.
func (l *Line) patience(usual time.Duration) time.Duration {
	if l.crowded || time.Now().Before(l.slowUntil) {
		usual = max(usual, limits.Lull)
	}
	return max(usual, l.least)
}

// Slow reports whether a frame took seconds lately, in either direction. Round trips then measure the queue, not the path.
func (l *Line) Slow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.slowUntil)
}

// Dead reports whether a peer that has sent no whole frame for so long is gone. usual is the limit for a line that is not slow.
func (l *Line) Dead(silent, usual time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(silent, time.Since(l.moved)) >= l.patience(usual)
}

func (l *Line) reading() (received uint64, rate float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.received, l.rate
}

// Patient returns s with deadlines that count progress. The time until a deadline starts again with every limits.LeastBytes that the
// stream moves, and whenever the line shows progress. A deadline that is zero or has passed is left as it is.
func (l *Line) Patient(s codec.Stream) codec.Stream {
	return &stream{Stream: s, line: l, read: deadline{set: s.SetReadDeadline}, write: deadline{set: s.SetWriteDeadline}}
}

// deadline is one direction of a stream. The lock of the Line guards it.
type deadline struct {
	set       func(time.Time) error
	allowance time.Duration // zero or less: the deadline does not move
	renewed   time.Time     // when it was set, or last moved by the stream's own bytes
	bytes     int           // since then
	moving    bool          // it has moved bytes since the last progress of the line
}

type stream struct {
	codec.Stream
	line        *Line
	read, write deadline
}

func (s *stream) SetReadDeadline(t time.Time) error  { return s.line.setDeadline(&s.read, t) }
func (s *stream) SetWriteDeadline(t time.Time) error { return s.line.setDeadline(&s.write, t) }

func (s *stream) Read(b []byte) (int, error) {
	s.line.begin(&s.read)
	n, err := s.Stream.Read(b)
	s.line.end(&s.read, n)
	return n, err
}

func (s *stream) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		var n int
		s.line.begin(&s.write)
		n, err = s.Stream.Write(b[written:min(written+piece, len(b))])
		s.line.end(&s.write, n)
		written += n
	}
	return written, err
}

func (l *Line) setDeadline(d *deadline, t time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	d.allowance, d.renewed, d.bytes, d.moving = t.Sub(now), now, 0, false
	if d.allowance <= 0 {
		delete(l.blocked, d)
		return d.set(t)
	}
	return d.set(now.Add(l.patience(d.allowance)))
}

func (l *Line) begin(d *deadline) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d.allowance <= 0 {
		return
	}
	if l.blocked == nil {
		l.blocked = map[*deadline]struct{}{}
	}
	l.blocked[d] = struct{}{}
}

func (l *Line) end(d *deadline, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.blocked, d)
	d.bytes, d.moving = d.bytes+bytes, d.moving || bytes > 0
	if d.allowance > 0 && d.bytes >= limits.LeastBytes {
		d.renewed, d.bytes = time.Now(), 0
		_ = d.set(d.renewed.Add(l.patience(d.allowance))) // the next read or write reports a stream that has ended
	}
}
