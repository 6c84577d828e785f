package p2p

import (
	"strings"
	"testing"

	"syncagent/internal/peeraddr"
)

// absentAddr is an address that no host has: it is for documentation (RFC 5737). Nothing is sent to it.
const absentAddr = "/ip4/203.0.113.77/tcp/0"

// TestListensOnWhatTheHostHas: a node listens on the addresses that its host has, and on the others as soon as it has them.
func TestListensOnWhatTheHostHas(t *testing.T) {
	var alarm string
	n, err := New(Options{
		Key: testKey(t), Network: testNetwork, Listen: []string{absentAddr, "/ip4/127.0.0.1/tcp/0"},
		Alarm: func(_, message string) { alarm = message },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close() //nolint:errcheck // nobody was connected
	if len(n.Addrs()) != 1 || !strings.Contains(alarm, absentAddr) {
		t.Errorf("listens on %q, alarm %q", n.Addrs(), alarm)
	}
	n.listenAgain()
	if !strings.Contains(alarm, absentAddr) {
		t.Errorf("the address is still missing, alarm %q", alarm)
	}
	n.absent[0] = must(peeraddr.ParseListen("/ip4/127.0.0.2/tcp/0")) // as if the host had got it
	n.listenAgain()
	if len(n.host.Network().ListenAddresses()) != 2 || alarm != "" {
		t.Errorf("listens on %q, alarm %q", n.host.Network().ListenAddresses(), alarm)
	}

	if _, err := New(Options{Key: testKey(t), Network: testNetwork, Listen: []string{absentAddr}}); err == nil || !strings.Contains(err.Error(), absentAddr) {
		t.Errorf("without any address: %v", err)
	}
}
