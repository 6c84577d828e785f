package wire

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// resend is how often TCP tries a link that is cut.
const resend = 500 * time.Millisecond

// TCPAddress is the address of an agent that listens by TCP.
func TCPAddress(i int) string { return fmt.Sprintf("/ip4/%s/tcp/8000", place(i)) }

// ListenTCP is p2p.Options.ListenTCP for all agents.
func (w *Network) ListenTCP(hostPort string) (net.Listener, error) {
	at, err := net.ResolveTCPAddr("tcp", hostPort)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listeners[hostPort] = NewListener(at)
	return w.listeners[hostPort], nil
}

// DialTCP returns p2p.Options.DialTCP of agent i. Connections know latency and cuts, but neither loss nor slow lines.
func (w *Network) DialTCP(i int) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, hostPort string) (net.Conn, error) {
		ip, _, _ := net.SplitHostPort(hostPort)
		to, known := w.hosts[ip]
		for !known || w.IsShop(to) || w.isCut(Link{i, to}) || w.isCut(Link{to, i}) {
			select {
			case <-ctx.Done():
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
			case <-time.After(resend):
			}
		}
		if w.IsShop(i) {
			time.Sleep(2 * w.latency) // the handshake of TCP matters on long lines
		}
		w.mu.Lock()
		l := w.listeners[hostPort]
		from := &net.TCPAddr{IP: w.source(i), Port: 32768 + w.dice.IntN(28000)}
		w.mu.Unlock()
		refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		if l == nil {
			return nil, refused
		}
		near, nearLine := net.Pipe()
		far, farLine := net.Pipe()
		if !l.offer(conn{far, l.addr, from}) {
			return nil, refused
		}
		go w.carry(Link{i, to}, nearLine, farLine)
		go w.carry(Link{to, i}, farLine, nearLine)
		return conn{near, from, l.addr}, nil
	}
}

func (w *Network) isCut(l Link) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[l]
}

// carry moves one direction of a connection. A cut holds the bytes back; if their sender closes meanwhile, the other side never learns it.
func (w *Network) carry(link Link, from, to net.Conn) {
	type segment struct {
		data []byte
		due  time.Time
	}
	window := make(chan segment, 256)
	var closed atomic.Bool
	go func() {
		defer close(window)
		defer closed.Store(true)
		for buffer := make([]byte, 16<<10); ; {
			n, err := from.Read(buffer)
			window <- segment{append([]byte(nil), buffer[:n]...), time.Now().Add(w.latency)}
			if err != nil {
				return
			}
		}
	}()
	defer func() {
		_ = from.Close()
		for range window { //nolint:revive // lets the reader end
		}
	}()
	for s := range window {
		time.Sleep(time.Until(s.due))
		for w.isCut(link) {
			if closed.Load() {
				return
			}
			time.Sleep(resend)
		}
		w.Received[link.To].Add(int64(len(s.data)))
		if len(s.data) == 0 {
			continue
		}
		if _, err := to.Write(s.data); err != nil {
			return
		}
	}
	_ = to.Close()
}

// conn is a pipe with addresses.
type conn struct {
	net.Conn
	local, remote net.Addr
}

func (c conn) LocalAddr() net.Addr  { return c.local }
func (c conn) RemoteAddr() net.Addr { return c.remote }

// Listener is a net.Listener in memory.
type Listener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewListener returns a listener that gives this as its address.
func NewListener(addr net.Addr) *Listener {
	return &Listener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// DialContext connects to the listener directly, whatever the address.
func (l *Listener) DialContext(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	if !l.offer(far) {
		return nil, syscall.ECONNREFUSED
	}
	return near, nil
}

func (l *Listener) offer(c net.Conn) bool {
	select {
	case l.conns <- c:
		return true
	case <-l.closed:
		return false
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }
