package hostcmd

import (
	"fmt"
	"net"
	"slices"
	"testing"
)

func TestFreePort(t *testing.T) {
	if port, err := freePort(func(port int) bool { return port%100 == 0 }); port%100 != 0 || err != nil {
		t.Errorf("freePort = %d, %v, want a multiple of 100", port, err)
	}
	if port, err := freePort(func(int) bool { return false }); err == nil {
		t.Errorf("freePort = %d, want an error", port)
	}
	given := map[int]bool{}
	for range 500 {
		port, err := freePort(func(int) bool { return true })
		if given[port] || err != nil {
			t.Fatalf("freePort = %d again, %v, and its agent may not run yet", port, err)
		}
		given[port] = true
	}
}

// A look at a chosen port would occupy it for a moment, in which its agent may start.
func TestChosenPortIsLeftAlone(t *testing.T) {
	chosen, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	if port, err := freePort(func(port int) bool { return port == chosen }); err == nil {
		t.Errorf("port %d was tried again", port)
	}
}

func TestIsFree(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	for _, port := range []int{l.Addr().(*net.TCPAddr).Port, u.LocalAddr().(*net.UDPAddr).Port} {
		if isFree(port) {
			t.Errorf("port %d is free, though somebody listens on loopback", port)
		}
	}
}

func TestMergePeers(t *testing.T) {
	known := []string{"/ip4/1.1.1.1/tcp/1/p2p/A", "/ip4/1.1.1.2/tcp/1/p2p/A", "/ip4/2.2.2.2/tcp/1/p2p/B", "db1:7424"}
	for _, row := range []struct{ added, want []string }{
		{nil, known},
		{[]string{"db1:7424"}, []string{"db1:7424", known[0], known[1], known[2]}},
		{[]string{"/dns4/a/tcp/1/p2p/A"}, []string{"/dns4/a/tcp/1/p2p/A", known[2], known[3]}},
	} {
		if got := mergePeers(known, row.added); !slices.Equal(got, row.want) {
			t.Errorf("mergePeers(%s) = %s, want %s", row.added, got, row.want)
		}
	}
}

// TestListenAddressesShareOnePort: 0 becomes one free port, other ports stay.
func TestListenAddressesShareOnePort(t *testing.T) {
	got, err := listenAddresses([]string{"/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1", "/ip4/127.0.0.1/tcp/4001"}, false)
	if err != nil {
		t.Fatal(err)
	}
	var tcp, udp int
	_, err = fmt.Sscanf(got[0]+" "+got[1], "/ip4/127.0.0.1/tcp/%d /ip4/127.0.0.1/udp/%d/quic-v1", &tcp, &udp)
	if err != nil || tcp != udp || tcp == 0 || got[2] != "/ip4/127.0.0.1/tcp/4001" {
		t.Errorf("listenAddresses = %s: %v", got, err)
	}
}
