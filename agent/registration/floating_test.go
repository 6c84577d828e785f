package registration

import "testing"

func TestFloatingIPv6AddressDoesNotReplaceTheOwnOne(t *testing.T) {
	const own = `echo 0 >/proc/sys/net/ipv6/conf/e0/accept_dad; a fd00::5/64 dev e0; r default via fd00::1
until ip address show dev e0 -tentative | grep -q fd00; do sleep 0.01; done; `
	const floating = own + "a fd00::100/64 dev e0 nodad; "
	for name, c := range map[string]struct{ commands, network, want string }{
		"by the default route":      {floating, "", "fd00::5"},
		"in a network":              {floating, "fd00::/64", "fd00::5"},
		"the network asks for it":   {floating, "fd00::100/128", "fd00::100"},
		"the other one is retiring": {floating + "ip address change fd00::5/64 dev e0 preferred_lft 0", "", "fd00::100"},
		"another subnet":            {own + "a fd01::5/64 dev e0 nodad", "fd01::/64", "fd01::5"},
	} {
		t.Run(name, func(t *testing.T) {
			isolate(t, c.commands)
			if got, err := hostAddress(c.network); got.String() != c.want {
				t.Errorf("got %s, %v; want %s", got, err, c.want)
			}
		})
	}
}
