package client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"

	"syncagent/agent/api"
)

// silentFor is how long an agent may send nothing before it is pinged, and then how long it may take to answer. After
// that the client continues with the next one.
const silentFor = 5 * time.Second

// endpoint is how to reach one agent.
type endpoint struct {
	base      *url.URL // scheme and host
	transport transport
	reconnect func() // nil without TLS
}

type transport interface {
	http.RoundTripper
	CloseIdleConnections()
}

func (t Target) endpoint() (e endpoint, err error) {
	plain := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, DisableCompression: true}
	e.transport = plain
	switch {
	case t.Address == "":
		return e, &api.Error{Code: api.CodeBadRequest, Message: "no socket named", Hint: "name it with --socket or --config"}
	case t.socket():
		e.base = &url.URL{Scheme: "http", Host: "agent"}
		plain.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "unix", t.Address)
		}
		return e, nil
	}
	plain.DialContext = systemDialer().dial
	e.base, err = t.base()
	if err != nil || e.base.Scheme == "http" {
		return e, err
	}
	config, err := t.tls()
	if err == nil {
		pool := t.newTLSPool(e.base.Hostname(), config)
		e.transport, e.reconnect = pool, pool.reconnect
	}
	return e, err
}

// tlsPool holds the TLS connections to one agent.
//
//nolint:staticcheck // see newTransport
type tlsPool struct {
	target    Target
	host      string
	config    atomic.Pointer[tls.Config] // the last good one
	transport atomic.Pointer[http2.Transport]
}

func (t Target) newTLSPool(host string, first *tls.Config) *tlsPool {
	p := &tlsPool{target: t, host: host}
	p.config.Store(first)
	p.transport.Store(p.newTransport())
	return p
}

func (p *tlsPool) RoundTrip(r *http.Request) (*http.Response, error) {
	return p.transport.Load().RoundTrip(r) //nolint:staticcheck // see newTransport
}

func (p *tlsPool) CloseIdleConnections() {
	p.transport.Load().CloseIdleConnections() //nolint:staticcheck // see newTransport
}

// reconnect makes later calls use a new connection. Running calls, such as a watch, keep theirs, which closes after its idle timeout.
func (p *tlsPool) reconnect() {
	p.transport.Swap(p.newTransport()).CloseIdleConnections() //nolint:staticcheck // see newTransport
}

// newTransport speaks HTTP/2 over TLS. Each connection reads the authorities again, and takes the last good ones if that fails.
//
//nolint:staticcheck // the newer http.Transport takes no connection that was read from
func (p *tlsPool) newTransport() *http2.Transport {
	return &http2.Transport{
		DisableCompression: true,
		IdleConnTimeout:    time.Minute,
		// A watch may be silent for long: only the answer to a ping shows that its host is alive.
		ReadIdleTimeout: silentFor,
		PingTimeout:     silentFor,
		DialTLSContext: func(ctx context.Context, network, address string, _ *tls.Config) (net.Conn, error) {
			if next, err := p.target.tls(); err == nil {
				p.config.Store(next)
			}
			config := p.config.Load().Clone()
			config.ServerName, config.NextProtos = p.host, []string{http2.NextProtoTLS}
			return systemDialer().dialTLS(ctx, network, address, config)
		},
	}
}
