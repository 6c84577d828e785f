package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"time"
)

const (
	// lookupTimeout is the time for looking up a name. It is no part of dialTimeout: the system's resolver waits five seconds for
	// each name server that is down.
	lookupTimeout = 30 * time.Second
	dialTimeout   = 5 * time.Second        // for a connection, and again for its handshake; then the next agent is tried
	dialStagger   = 300 * time.Millisecond // after that, an address that does not answer stops holding up the next one
)

// dialer makes TCP connections. net.Dialer would do, but it has one deadline for the lookup and the connection.
type dialer struct {
	lookup  func(ctx context.Context, host string) ([]string, error)
	connect func(ctx context.Context, network, address string) (net.Conn, error)
}

func systemDialer() dialer {
	return dialer{lookup: net.DefaultResolver.LookupHost, connect: new(net.Dialer).DialContext}
}

// dial connects to host:port, at the first of its IP addresses that answers.
func (d dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ips, err := d.lookup(lookupCtx, cmp.Or(host, "0.0.0.0")) // no host is this one, as for net.Dial
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return d.race(ctx, network, ips, port)
}

// race tries IP addresses in their order, of which there is at least one. If none answers it returns the first error.
func (d dialer) race(ctx context.Context, network string, ips []string, port string) (won net.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	type outcome struct {
		conn net.Conn
		err  error
	}
	outcomes := make(chan outcome)
	for open := 0; len(ips)+open > 0; {
		var impatient <-chan time.Time
		if len(ips) > 0 {
			address := net.JoinHostPort(ips[0], port)
			go func() {
				conn, err := d.connect(ctx, network, address)
				outcomes <- outcome{conn, err}
			}()
			ips, open, impatient = ips[1:], open+1, time.After(dialStagger)
		}
		var o outcome
		select {
		case <-impatient:
			continue
		case o = <-outcomes:
			open--
		}
		switch {
		case o.err != nil:
			err = cmp.Or(err, o.err)
		case won != nil:
			_ = o.conn.Close() // it came second
		default:
			won, ips = o.conn, nil
			cancel()
		}
	}
	if won != nil {
		return won, nil
	}
	return nil, err
}

// dialTLS connects by TLS, and returns when the agent has sent something. In TLS 1.3 an agent refuses a certificate after the handshake
// is over for the client. A request would be on its way by then, and its broken pipe would hide the agent's alert. In HTTP/2 the server
// speaks first: its settings say that it has accepted the client, an alert that it has not, and no request has been sent.
func (d dialer) dialTLS(ctx context.Context, network, address string, config *tls.Config) (net.Conn, error) {
	plain, err := d.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c := tls.Client(plain, config)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = plain.Close() // it is of no use
		return nil, err
	}
	p := &peekedConn{Conn: c, in: bufio.NewReader(c)}
	stop := context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Unix(1, 0)) })
	_, err = p.in.Peek(1)
	if stop() && err == nil {
		return p, nil
	}
	_ = c.Close() // it is of no use
	return nil, cmp.Or(err, ctx.Err())
}

// peekedConn is a connection whose first bytes wait in a buffer.
type peekedConn struct {
	net.Conn
	in *bufio.Reader
}

func (p *peekedConn) Read(b []byte) (int, error) { return p.in.Read(b) }
