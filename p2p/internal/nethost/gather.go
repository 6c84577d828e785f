package nethost

import (
	"net"
	"time"
)

const (
	gatherFor   = time.Second      // from the start of a connection
	gatherDelay = time.Millisecond // that a write waits for others
	gatherBytes = 4 << 10
	lastWrite   = 100 * time.Millisecond // for what is gathered when the connection closes
)

// gatheringConn joins the small writes at the start of a connection. Identify, gossipsub and the agent then open their streams with dozens
// of frames, each of which would be a packet, and would wake the other host. Later writes pass at once.
type gatheringConn struct {
	net.Conn
	until time.Time

	turn    chan struct{} // holds a token during a write, and guards the rest
	pending []byte
	err     error // of writing them
}

func gathering(c net.Conn) *gatheringConn {
	return &gatheringConn{Conn: c, until: time.Now().Add(gatherFor), turn: make(chan struct{}, 1)}
}

func (c *gatheringConn) Write(b []byte) (int, error) {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	if c.err == nil && len(c.pending)+len(b) <= gatherBytes && time.Now().Before(c.until) {
		if c.pending == nil {
			time.AfterFunc(gatherDelay, c.flushInTurn)
		}
		c.pending = append(c.pending, b...)
		return len(b), nil
	}
	c.flush()
	if c.err != nil {
		return 0, c.err
	}
	return c.Conn.Write(b)
}

func (c *gatheringConn) flushInTurn() {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()
	c.flush()
}

func (c *gatheringConn) flush() {
	if len(c.pending) > 0 {
		_, c.err = c.Conn.Write(c.pending)
	}
	c.pending = nil
}

// Close does not wait for a write that is under way: it has to interrupt one that blocks.
func (c *gatheringConn) Close() error {
	select {
	case c.turn <- struct{}{}:
		_ = c.SetWriteDeadline(time.Now().Add(lastWrite)) // it fails only if the write does
		c.flush()
		<-c.turn
	default:
	}
	return c.Conn.Close()
}
