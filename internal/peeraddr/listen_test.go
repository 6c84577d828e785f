package peeraddr

import (
	"strings"
	"testing"
)

func TestListenTakesHostAndPort(t *testing.T) {
	for text, want := range map[string]string{
		"127.0.0.1:1":   "/ip4/127.0.0.1/tcp/1 /ip4/127.0.0.1/udp/1/quic-v1",
		"localhost:0":   "/ip4/127.0.0.1/tcp/0 /ip4/127.0.0.1/udp/0/quic-v1",
		"[::]:1":        "/ip6/::/tcp/1 /ip6/::/udp/1/quic-v1",
		":1":            "/ip4/0.0.0.0/tcp/1 /ip4/0.0.0.0/udp/1/quic-v1 /ip6/::/tcp/1 /ip6/::/udp/1/quic-v1",
		"/ip6/::/tcp/1": "/ip6/::/tcp/1",
	} {
		got, err := ResolveListen(text)
		if err != nil || CheckListen(text) != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %q, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "7424", "a:", "a:65536", "256.1.1.1:1", "http://a:1", "/dns4/a/tcp/1"} {
		if CheckListen(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
