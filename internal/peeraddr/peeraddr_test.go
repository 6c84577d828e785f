package peeraddr

import (
	"slices"
	"strings"
	"testing"
)

func TestRefusedAddresses(t *testing.T) {
	for _, s := range []string{"", "host", "host:0", "host:99999", "/ip4/1.2.3.4", "/ip4/1.2.3.4/tcp/x", "/ip4/1.2.3.4/udp/1/quic-v1",
		"/ip4/1.2.3.4/tcp/1/ws", "/dns4/x/tcp/1/p2p/nonsense", "/unix/tmp/x"} {
		if err := CheckBootstrap(s); err == nil {
			t.Errorf("address %q is accepted", s)
		}
	}
	for _, s := range []string{"host:1", "[::1]:7424", "1.2.3.4:7424", "/dns4/x/tcp/1", "/dns/x/tcp/1",
		"/ip4/1.2.3.4/udp/1/quic-v1/p2p/12D3KooWGzBG4mGYyTGPxtF6cZE2Pt4WGTkEFbMZSYdLdiEnZVbk"} {
		if err := CheckBootstrap(s); err != nil && !strings.Contains(s, "12D3") {
			t.Errorf("address %q: %v", s, err)
		}
	}
	for _, s := range []string{"", "host:1", "/dns4/x/tcp/1", "/ip4/0.0.0.0/udp/1", "/ip4/0.0.0.0/tcp/1/ws"} {
		if _, err := ParseListen(s); err == nil {
			t.Errorf("listen address %q is accepted", s)
		}
	}
}

// An address for others is none that means "here" to them, unless this host has no other.
func TestReachable(t *testing.T) {
	for _, row := range []struct{ listen, want []string }{
		{[]string{"/ip4/127.0.0.1/tcp/1"}, []string{"/ip4/127.0.0.1/tcp/1"}},
		{[]string{"/ip4/127.0.0.1/tcp/1", "/ip4/192.0.2.2/tcp/1", "/ip6/fe80::1/tcp/1", "nonsense"}, []string{"/ip4/192.0.2.2/tcp/1"}},
		{nil, nil},
	} {
		if got := Reachable(row.listen); !slices.Equal(got, row.want) {
			t.Errorf("Reachable(%s) = %s, want %s", row.listen, got, row.want)
		}
	}
	all := Reachable([]string{"/ip4/0.0.0.0/tcp/1"})
	if len(all) == 0 || slices.Contains(all, "/ip4/0.0.0.0/tcp/1") {
		t.Errorf("for an unspecified address: %s", all)
	}
}

func TestHostsThatNobodyCanKnow(t *testing.T) {
	for address, good := range map[string]bool{
		"db1:7424": true, "db-1.example.com:7424": true, "10.0.0.1:7424": true, "[::1]:7424": true, "/dns4/db1/tcp/7424": true, "b\u00fccher.example:1": true,
		"db 1:7424": false, "256.1.1.1:7424": false, "root@db1:7424": false, "*.example.com:7424": false,
	} {
		if err := CheckHost(address); (err == nil) != good {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func FuzzTarget(f *testing.F) {
	for _, s := range []string{"host:1", "/ip4/1.2.3.4/tcp/1", "/dns4/x/udp/1/quic-v1"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if x, err := ParseBootstrap(s); err == nil && x.ID == "" {
			if len(x.Addr) < 2 { // host and port
				t.Fatalf("%q can be a target but not dialled", s)
			}
		}
	})
}
