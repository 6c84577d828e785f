package nethost

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// One side is enough, so the other may be a proxy or an earlier release.
func TestBothSidesSendSmallSegments(t *testing.T) {
	for name, c := range map[string]struct {
		listen func(network, hostPort string) (net.Listener, error)
		dial   func(network, hostPort string) (net.Conn, error)
	}{
		"this host dials":   {net.Listen, func(network, to string) (net.Conn, error) { return TCP{}.DialContext(t.Context(), network, to) }},
		"this host listens": {TCP{}.listen, net.Dial},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := c.listen("tcp4", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			near, err := c.dial("tcp4", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer near.Close()
			far, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer far.Close()
			if dialler, listener := segmentOf(t, near), segmentOf(t, far); max(dialler, listener) > smallSegment {
				t.Errorf("the dialler sends %d bytes, the listener %d", dialler, listener)
			}
		})
	}
}

func segmentOf(t *testing.T, c net.Conn) int {
	t.Helper()
	f, err := c.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	size, err := unix.GetsockoptInt(int(f.Fd()), unix.IPPROTO_TCP, unix.TCP_MAXSEG)
	if err != nil {
		t.Fatal(err)
	}
	return size
}
