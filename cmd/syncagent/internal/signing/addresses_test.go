package signing

import (
	"slices"
	"testing"

	"syncagent/agent/config"
)

// TestTokenNamesWhatIsAnnounced holds that other hosts can use the addresses in a token, in whatever form they were announced.
func TestTokenNamesWhatIsAnnounced(t *testing.T) {
	const id = "12D3KooWGzBG4mGYyTGPxtF6cZE2Pt4WGTkEFbMZSYdLdiEnZVbk"
	cfg := config.Config{Announce: []string{"web1:7424", "/dns/web1/tcp/7424", "/dns/web1/udp/7424/quic-v1"}}
	var got []string
	for _, a := range cfg.Addresses() {
		got = append(got, withPeer(a, id))
	}
	if want := []string{"web1:7424", "/dns/web1/tcp/7424/p2p/" + id, "/dns/web1/udp/7424/quic-v1/p2p/" + id}; !slices.Equal(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAddressesOfOtherHosts(t *testing.T) {
	for address, remote := range map[string]bool{
		"db1:7424": true, "localhost:7424": false, "127.0.0.1:7424": false, "[::1]:7424": false, "[2001:db8::1]:7424": true,
		"/ip4/127.0.0.1/tcp/7424/p2p/X": false, "/ip6/::1/tcp/7424": false, "/ip4/0.0.0.0/tcp/7424": true, "/dns4/db1/tcp/7424": true,
	} {
		if got := AnyRemote([]string{address}); got != remote {
			t.Errorf("%s: %v", address, got)
		}
	}
	if AnyRemote(nil) {
		t.Error("no address leads somewhere")
	}
}
