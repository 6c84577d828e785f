package crowd

import (
	"fmt"
	"strings"
)

// In the star, the first two hosts are hubs. Each other one is a shop behind NAT: the router lets it dial the hubs, hides its address from
// them, and drops every dial to it without an answer.

const hubs = 2

func isStar() bool { return *layout == "star" }

// starRules give each shop a public address of its own, because hubs limit the connections from one address.
const starRules = `table ip star {
	chain wall { type filter hook forward priority 0; ct state new ip daddr != { %s } drop; }
	chain hide { type nat hook postrouting priority 100; snat to ip saddr map { %s }; }
}
`

func (n network) makeStar() {
	var public []string
	for i := hubs; i < n.hosts; i++ {
		public = append(public, n.address(i)+" : "+strings.Replace(n.address(i), "10.77.", "198.18.", 1))
	}
	n.run(fmt.Sprintf(starRules, strings.Join(n.bootstrap(), ", "), strings.Join(public, ", ")), append(enter(router), "nft", "-f", "-")...)
}

// bootstrap returns the addresses for the shared file.
func (n network) bootstrap() []string {
	first := []string{n.address(0), n.address(1), n.address(2)}
	if isStar() {
		return first[:hubs]
	}
	return first
}

// shopTraffic returns the IP bytes that the shops have sent and received together.
func (n network) shopTraffic() (total int64) {
	const ethernetHeader = 14
	for line := range strings.Lines(n.run("", append(enter(router), "cat", "/proc/net/dev")...)) {
		var host int
		var in, inPackets, out, outPackets, other int64
		_, err := fmt.Sscanf(strings.TrimSpace(line), "host%d:"+strings.Repeat(" %d", 10),
			&host, &in, &inPackets, &other, &other, &other, &other, &other, &other, &out, &outPackets)
		if err == nil && host >= hubs {
			total += in + out - ethernetHeader*(inPackets+outPackets)
		}
	}
	return total
}

// restInStar is the scene "rest", with what the provider of a shop would count.
func (f *fleet) restInStar() {
	const hoursOfAMonth = 30 * 24
	before := f.net.shopTraffic()
	f.observe("rest")
	each := float64(f.net.shopTraffic()-before) / float64(len(f.hosts)-hubs)
	fmt.Printf("rest: at this rate, a shop sends and receives %.2f GB a month\n", each/1e9*hoursOfAMonth/window.Hours())
}
