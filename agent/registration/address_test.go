package registration

import (
	"fmt"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// isolate moves the test into a network of its own, with the links e0 and e1, and runs some shell commands there.
func isolate(t *testing.T, commands string) {
	runtime.LockOSThread() // the thread ends with the test
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("it needs iproute2")
	}
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("it needs a network namespace: %v", err)
	}
	const links = `ip link add e0 type veth peer name e1; for link in lo e0 e1; do ip link set $link up; done
a() { ip address add "$@"; }; r() { ip route add "$@"; }; `
	if out, err := exec.Command("sh", "-ec", links+commands).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestKernelChoosesTheAddress(t *testing.T) {
	const (
		own       = "a 10.1.0.5/24 dev e0; "
		routed    = own + "r default via 10.1.0.1; "
		vpn       = routed + "a 10.8.0.2/24 dev e1; "
		multipath = own + "a 10.2.0.5/24 dev e1; r default nexthop via 10.1.0.1 nexthop via 10.2.0.1 weight 250"
		deadLink  = `echo 1 >/proc/sys/net/ipv4/conf/all/ignore_routes_with_linkdown; ip link add dead up type veth peer name down
a 10.2.0.5/24 dev dead; r default via 10.2.0.1; ` + own + "r default via 10.1.0.1 metric 9"
		own6      = "a fd00::5/64 dev e0 nodad; r default via fd00::1; "
		temporary = `echo 0 >/proc/sys/net/ipv6/conf/e0/accept_dad; echo 2 >/proc/sys/net/ipv6/conf/e0/use_tempaddr
a fd00::5/64 dev e0 nodad mngtmpaddr; r default via fd00::1
until ip address show dev e0 temporary -tentative | grep -q fd00; do sleep 0.01; done`
	)
	for name, c := range map[string]struct{ commands, network, want string }{
		"the default route":               {routed + "a 10.2.0.5/24 dev e1", "", "10.1.0.5 <nil>"},
		"no default route":                {own, "", "no default route"},
		"a subnet for documentation":      {"a 203.0.113.5/24 dev e0", "", "no default route"},
		"a route without an address":      {"r default dev e0", "", "no address for its default route"},
		"two equal routes":                {routed + "a 10.2.0.5/24 dev e1; ip route append default via 10.2.0.1", "", "10.1.0.5 <nil>"},
		"a floating address beside a /32": {"a 10.1.0.5/32 dev e0; a 10.1.0.9/32 dev e0; r default dev e0", "", "10.1.0.5 <nil>"},
		"a VPN with narrower routes":      {vpn + "r 0.0.0.0/1 dev e1; r 128.0.0.0/1 dev e1", "", "10.1.0.5 <nil>"},
		"a VPN with a table of its own":   {vpn + "r default dev e1 table 9; ip rule add not fwmark 9 table 9", "", "10.1.0.5 <nil>"},
		"a multipath route":               {multipath, "", "10.1.0.5 <nil>"},
		"a first route without carrier":   {deadLink, "", "10.1.0.5 <nil>"},
		"IPv4 first":                      {own6 + routed, "", "10.1.0.5 <nil>"},
		"only IPv6":                       {own + own6, "", "fd00::5 <nil>"},
		"a temporary address":             {temporary, "", "fd00::5 <nil>"},

		"a network without a default route": {own, "10.1.0.0/24", "10.1.0.5 <nil>"},
		"a floating first address":          {own + "a 10.1.0.1/32 dev e0", "10.1.0.0/24", "10.1.0.5 <nil>"},
		"a secondary address":               {own + "a 10.1.0.2/24 dev e0", "10.1.0.0/24", "10.1.0.5 <nil>"},
		"a floating address on lo":          {own + "a 10.1.0.2/32 dev lo", "10.0.0.0/8", "10.1.0.5 <nil>"},
		"a route that leads elsewhere":      {own + "a 172.16.0.5/24 dev e1; r default via 172.16.0.1", "10.0.0.0/8", "10.1.0.5 <nil>"},
		"a network of one address":          {own + "a 10.1.0.6/24 dev e0", "10.1.0.6/32", "10.1.0.6 <nil>"},
		"a source outside the network":      {routed, "10.2.0.0/24", "no address in 10.2.0.0/24"},
		"two subnets and no route":          {own + "a 10.2.0.5/24 dev e1", "10.0.0.0/8", "several addresses"},
		"a temporary address in a network":  {temporary, "fd00::/8", "fd00::5 <nil>"},
		"an address that is not checked":    {"ip link set e1 down; a fd00::5/128 dev e0", "fd00::/64", "no address in"},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t, c.commands)
			if got := fmt.Sprintln(hostAddress(c.network)); !strings.Contains(got, c.want) {
				t.Errorf("got %swant %s", got, c.want)
			}
		})
	}
}

func TestIPv6AddressGetsBracketsBeforeAPortAndInAURL(t *testing.T) {
	const text = "{address}/128 {address}:80 [{address}]:80 http://{address}/ http://{address}:80/ http://[{address}]/"
	if got := fillAddress(text, netip.IPv6Loopback()); got != "::1/128 [::1]:80 [::1]:80 http://[::1]/ http://[::1]:80/ http://[::1]/" {
		t.Error(got)
	}
}
