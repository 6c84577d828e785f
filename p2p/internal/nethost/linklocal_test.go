package nethost

import (
	"fmt"
	"net"
	"strings"
	"testing"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

func TestLinkLocalAddressKeepsItsInterface(t *testing.T) {
	links, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("[fe80::1:3%%%d]:7424", links[0].Index)
	for _, text := range []string{
		"/dns/fe80::1:3%" + links[0].Name + "/tcp/7424",
		fmt.Sprintf("/dns/fe80::1:3%%%d/tcp/7424", links[0].Index),
		"/ip6zone/" + links[0].Name + "/ip6/fe80::1:3/tcp/7424",
	} {
		found, err := Lookup(nil).Resolve(t.Context(), ma.StringCast(text))
		if err != nil || len(found) != 1 || manet.IsIP6LinkLocal(found[0]) {
			t.Fatalf("%s: libp2p would be given %v, %v", text, found, err)
		}
		if _, to, err := manet.DialArgs(found[0]); err != nil || behindStandIn(to) != want {
			t.Errorf("%s is dialled at %s, want %s (%v)", text, behindStandIn(to), want, err)
		}
	}
	_, err = Lookup(nil).Resolve(t.Context(), ma.StringCast("/dns/fe80::3%nosuch0/tcp/7424"))
	if err == nil || !strings.Contains(err.Error(), "no interface") {
		t.Errorf("an interface that is not there: %v", err)
	}
	if got := behindStandIn("[fec0::3]:7424"); got != "[fec0::3]:7424" {
		t.Errorf("another address is dialled at %s", got)
	}
}
