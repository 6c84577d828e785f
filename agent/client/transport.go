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
	transport interface {
		http.RoundTripper
		CloseIdleConnections()
	}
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
		e.transport = t.tlsTransport(e.base.Hostname(), config)
	}
	return e, err
}

// tlsTransport speaks HTTP/2 over TLS with a host. Each connection reads the authorities again, and takes the last good ones if that fails.
//
//nolint:staticcheck // the newer http.Transport takes no connection that was read from
func (t Target) tlsTransport(host string, first *tls.Config) *http2.Transport {
	var last atomic.Pointer[tls.Config]
	last.Store(first)
	return &http2.Transport{
		DisableCompression: true,
		IdleConnTimeout:    time.Minute,
		// A watch may be silent for long: only the answer to a ping shows that its host is alive.
		ReadIdleTimeout: silentFor,
		PingTimeout:     silentFor,
		DialTLSContext: func(ctx context.Context, network, address string, _ *tls.Config) (net.Conn, error) {
			if next, err := t.tls(); err == nil {
				last.Store(next)
			}
			config := last.Load().Clone()
			config.ServerName, config.NextProtos = host, []string{http2.NextProtoTLS}
			return systemDialer().dialTLS(ctx, network, address, config)
		},
	}
}
