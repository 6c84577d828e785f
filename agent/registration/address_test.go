package registration

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestAddressOfTheDefaultRoute(t *testing.T) {
	ip := netip.MustParseAddr
	addresses := []deviceAddress{
		{netip.MustParsePrefix("10.0.0.5/24"), 1, false},
		{netip.MustParsePrefix("10.0.0.99/24"), 1, true},
		{netip.MustParsePrefix("192.0.2.7/32"), 1, false},
		{netip.MustParsePrefix("10.1.0.5/24"), 2, false},
		{netip.MustParsePrefix("fe80::5/64"), 2, false},
		{netip.MustParsePrefix("fd00::5/64"), 2, false},
	}
	for name, c := range map[string]struct {
		routes []route
		want   string
	}{
		"none":                      {nil, "no default route"},
		"the subnet of the gateway": {[]route{{device: 1, gateway: ip("10.0.0.1")}}, "10.0.0.5 <nil>"},
		"its own source":            {[]route{{device: 1, source: ip("192.0.2.7")}}, "192.0.2.7 <nil>"},
		"no gateway":                {[]route{{device: 1}}, "several addresses"},
		"the lowest metric":         {[]route{{device: 1, metric: 200}, {device: 2, metric: 100}}, "10.1.0.5 <nil>"},
		"two equal routes":          {[]route{{device: 1, gateway: ip("10.0.0.1")}, {device: 2}}, "several addresses"},
		"two ways from one address": {[]route{{device: 2}, {device: 2}}, "10.1.0.5 <nil>"},
		"a link-local gateway":      {[]route{{ipv6: true, device: 2, gateway: ip("fe80::1")}}, "fd00::5 <nil>"},
		"a device without one":      {[]route{{device: 3}}, "no address"},
	} {
		if got := fmt.Sprintln(addressOf(c.routes, addresses)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %swant %s", name, got, c.want)
		}
	}
	for network, want := range map[string]string{"10.1.0.0/16": "10.1.0.5 <nil>", "10.0.0.0/24": "several addresses", "172.16.0.0/12": "no address"} {
		if got := fmt.Sprintln(addressIn(netip.MustParsePrefix(network), addresses)); !strings.Contains(got, want) {
			t.Errorf("%s: got %swant %s", network, got, want)
		}
	}
}

func TestIPv6AddressGetsBracketsBeforeAPort(t *testing.T) {
	const text = "{address}/128 {address}:80 [{address}]:80"
	if got := fillAddress(text, netip.IPv6Loopback()); got != "::1/128 [::1]:80 [::1]:80" {
		t.Error(got)
	}
}
