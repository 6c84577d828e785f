package listen

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"sync"

	"syncagent/agent/server/access"
)

// Listener is a listener of the API whose connections know their caller: on the socket from the kernel, by TLS from a
// certificate. Recheck identifies all of them again.
type Listener struct {
	net.Listener
	tls   *tls.Config                                      // nil: none; its handshake identifies callers
	local func(access.Credentials) (*access.Caller, error) // identifies callers on the socket
	full  func()                                           // called for each connection that is closed for lack of room; may be nil
	takes func(*conn) bool                                 // whether a connection of the socket has no requests, and is answered

	conns pool
}

// conn is one connection.
type conn struct {
	net.Conn
	owner owner
	pool  *pool         // nil: it counts nowhere
	place *list.Element // in the pool, under its lock; nil: it has left

	mu       sync.Mutex
	identify func() (*access.Caller, error) // nil until the other side has shown who it is
	caller   *access.Caller
	err      error // why the caller may do nothing

	// onUse is called at the first request, and at each recheck after it; it may be nil. Until then the other side may not have
	// proved that it has the key of its certificate.
	onUse func(*access.Caller)
	used  bool
}

func newListener(l net.Listener) *Listener {
	return &Listener{Listener: l, conns: pool{limit: connLimit()}}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: accepted}
		if u, ok := accepted.(*net.UnixConn); ok {
			l.identifyLocal(c, u)
			if l.takes(c) { // before the limit: closing it would hand out an empty credential
				continue
			}
		}
		if l.admit(c, &l.conns) {
			return c, nil
		}
	}
}

// identifyLocal asks the kernel who opened a connection. If that fails, or the user may do nothing, the answer to a request says so.
func (l *Listener) identifyLocal(c *conn, u *net.UnixConn) {
	of, err := access.CredentialsOf(u)
	_ = c.setIdentity(func() (*access.Caller, error) {
		if err != nil {
			return nil, err
		}
		return l.local(of)
	})
	c.owner = owner{uid: of.UID, privileged: c.err == nil && c.caller.Privileged}
}

// admit counts a connection in a pool, and closes the one for which that has no room. It reports whether c stays open.
func (l *Listener) admit(c *conn, p *pool) bool {
	c.pool = p
	surplus := p.add(c)
	if surplus != nil {
		_ = surplus.Close()
		if l.full != nil {
			l.full()
		}
	}
	return surplus != c
}

// TLSConfig is the configuration to serve with, nil without TLS.
func (l *Listener) TLSConfig() *tls.Config { return l.tls }

// Recheck identifies the callers of all open connections again, and closes those whose rights have changed.
func (l *Listener) Recheck() {
	for _, c := range l.conns.all() {
		c.recheck()
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	if c.pool != nil {
		c.pool.remove(c)
	}
	return c.Conn.Close()
}

// setIdentity identifies the caller for the first time, and keeps the way to do so.
func (c *conn) setIdentity(identify func() (*access.Caller, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.identify = identify
	c.caller, c.err = identify()
	return c.err
}

// recheck closes the connection if its caller has other rights by now, or none. It closes what lies below TLS: the other
// side need not agree.
func (c *conn) recheck() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.identify == nil {
		return
	}
	now, err := c.identify()
	if (err == nil) != (c.err == nil) || err == nil && !now.Equal(c.caller) {
		_ = c.Conn.Close()
	} else if c.used {
		c.noteUse()
	}
}

// noteUse calls onUse. The caller holds mu.
func (c *conn) noteUse() {
	c.used = true
	if c.onUse != nil && c.err == nil {
		c.onUse(c.caller)
	}
}

type connKey struct{}

// ConnContext is for an http.Server: it lets CallerOf find the connection of a request.
func (l *Listener) ConnContext(ctx context.Context, c net.Conn) context.Context {
	if t, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = t.NetConn() // below TLS
	}
	return context.WithValue(ctx, connKey{}, c)
}

// CallerOf returns the caller on the connection of a request, or why it may do nothing. Without a connection of a Listener
// it is access.CallerOf.
func CallerOf(ctx context.Context) (*access.Caller, error) {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return access.CallerOf(ctx), nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.used {
		c.noteUse()
	}
	return c.caller, c.err
}
