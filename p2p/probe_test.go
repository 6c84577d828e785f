package p2p

import (
	"net"
	"strings"
	"testing"

	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
)

// TestAnnounceByQUIC holds that an agent announces a QUIC address though its configuration cannot know its peer ID.
func TestAnnounceByQUIC(t *testing.T) {
	addresses := []string{"/dns/a/tcp/7424", "/dns/a/udp/7424/quic-v1"}
	key := testKey(t)
	a := start(t, "a", newFake(key, &fakePolicy{Number: 1}), Options{Announce: addresses})
	for i, s := range addresses {
		if err := peeraddr.CheckAnnounce(s); err != nil {
			t.Error(err)
		}
		if got, want := a.node.Addrs()[i], s+"/p2p/"+a.self.String(); got != want {
			t.Errorf("%s is announced, want %s", got, want)
		}
	}
	if peeraddr.CheckBootstrap(addresses[1]) == nil {
		t.Error("a bootstrap address by QUIC needs no peer ID")
	}
	if peeraddr.CheckAnnounce("a:0") == nil {
		t.Error("port 0 is accepted")
	}
}

// TestAnswering holds that agents say who they are by TCP and by QUIC, also to a stranger.
func TestAnswering(t *testing.T) {
	key := testKey(t)
	a := start(t, "a", newFake(key, &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(key)}}), Options{})
	for _, address := range a.node.Addrs() {
		parts := strings.Split(address, "/")
		eventually(t, func() bool { // it refuses all until it runs
			k, err := Answering(t.Context(), testKey(t), parts[3], net.JoinHostPort(parts[2], parts[4]))
			return err == nil && k == a.self
		}, "%s says who it is", address)
	}
}
