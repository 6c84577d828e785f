package server

import (
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// pipeListener accepts the connections that it holds.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// A proxy closes a connection from which it reads nothing for a while.
func TestIdleConnectionIsPinged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy, agent := net.Pipe()
		defer proxy.Close()
		l := make(pipeListener, 1)
		l <- agent
		var server sync.WaitGroup
		server.Go(func() { _ = (&Server{log: quiet()}).serveOn(t.Context(), l, http.NotFoundHandler()) })
		t.Cleanup(server.Wait)
		frames := http2.NewFramer(proxy, proxy)
		_, _ = io.WriteString(proxy, http2.ClientPreface) // if a write fails, so does the next read
		_ = frames.WriteSettings()
		for pings := 0; pings < 3; {
			_ = proxy.SetReadDeadline(time.Now().Add(30 * time.Second))
			frame, err := frames.ReadFrame()
			if err != nil {
				t.Fatalf("after %d pings: %v", pings, err)
			}
			if ping, ok := frame.(*http2.PingFrame); ok {
				pings++
				_ = frames.WritePing(true, ping.Data)
			}
		}
	})
}
