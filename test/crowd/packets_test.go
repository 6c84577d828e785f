package crowd

import (
	"os/exec"
	"testing"

	"syncagent/test/process"
)

const dropLargePackets = `table ip tunnel {
	chain narrow { type filter hook forward priority 0; meta length > 1420 drop; }
}
`

// The router drops large packets silently. The hub announces an unreachable address, as a cloud host does.
func TestHostJoinsAndReturnsOverAPathThatDropsLargePackets(t *testing.T) {
	if *size < minHosts || *size > smallFleet || *keep != "" {
		t.Skip("make crowd runs it beside a small fleet")
	}
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("it needs nftables")
	}
	f := newFleet(t, "open")
	hub, shop := f.hosts[0], f.hosts[len(f.hosts)-1]
	for _, h := range []*process.Host{hub, shop} {
		h.Env = append(h.Env, "SYNCAGENT_ANNOUNCE=/ip4/10.78.0.1/tcp/7424")
		f.net.ip(h.Name, "link set eth0 gso_max_segs 1") // so that the router sees the true sizes
	}
	f.net.run(dropLargePackets, append(enter(router), "nft", "-f", "-")...)
	hub.Start()
	for range 2 {
		value := newValue() + newValue()
		process.Eventually(t, func() error { return hub.Put("/plain/file", value) })
		shop.Start()
		f.await([]*process.Host{shop}, hasFile("plain", value))
		shop.Stop()
	}
}
