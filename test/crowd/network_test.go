package crowd

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

const (
	namespaces = "/run/netns" // where ip keeps them
	router     = "router"
	gateway    = "10.77.255.1"

	// The first half of the hosts is in one site, and the second half in the other.
	firstSite  = "10.77.0.0/24"
	secondSite = "10.77.1.0/24"
)

// network is a router with a cable to each host, and none to the outside. With a switch, each host would need an ARP entry for every
// other one, and the kernel allows about a thousand for all namespaces together.
type network struct {
	t     *testing.T
	hosts int
}

func newNetwork(t *testing.T, hosts int) network {
	n := network{t, hosts}
	must(t, os.MkdirAll(namespaces, 0o755))
	must(t, syscall.Mount("tmpfs", namespaces, "tmpfs", 0, "")) // only this process sees it, so even a killed test leaves no namespace
	t.Cleanup(func() { must(t, syscall.Unmount(namespaces, syscall.MNT_DETACH)) })
	n.run("", "ip", "netns", "add", router)
	n.run("1", append(enter(router), "tee", "/proc/sys/net/ipv4/ip_forward")...)
	for i := range hosts {
		name := hostName(i) // also of its namespace, and of its port at the router
		n.run("", "ip", "netns", "add", name)
		n.ip(router, "link add "+name+" type veth peer name eth0 netns "+name)
		n.plug(router, name, gateway, n.address(i))
		n.plug(name, "eth0", n.address(i), gateway)
		n.ip(name, "link set lo up", "route add default via "+gateway)
	}
	if isStar() {
		n.makeStar()
	}
	return n
}

func hostName(i int) string { return fmt.Sprint("host", i) }

func (n network) address(i int) string {
	half := n.hosts / 2
	if i < half {
		return fmt.Sprint("10.77.0.", i+1)
	}
	return fmt.Sprint("10.77.1.", i-half+1)
}

// plug brings up one end of a cable. It gets no IPv6 address, whose upkeep would count as traffic of the agent.
func (n network) plug(namespace, device, own, peer string) {
	n.ip(namespace, "link set "+device+" addrgenmode none", "address add "+own+" peer "+peer+" dev "+device, "link set "+device+" up")
}

// separate drops the packets between two addresses or sites without an answer, until heal is called.
func (n network) separate(a, b string) (heal func()) {
	there := fmt.Sprintf("from %s to %s blackhole", a, b)
	back := fmt.Sprintf("from %s to %s blackhole", b, a)
	n.ip(router, "rule add "+there, "rule add "+back)
	return func() { n.ip(router, "rule del "+there, "rule del "+back) }
}

// sent returns the bytes that the router has received from all hosts, with the headers of the packets.
func (n network) sent() (total int64) {
	for line := range strings.Lines(n.run("", append(enter(router), "cat", "/proc/net/dev")...)) {
		if _, counters, isDevice := strings.Cut(line, ":"); isDevice {
			var received int64
			_, err := fmt.Sscan(counters, &received)
			must(n.t, err)
			total += received
		}
	}
	return total
}

// enter returns the words that run a command in a namespace.
func enter(namespace string) []string {
	return []string{"nsenter", "--net=" + namespaces + "/" + namespace}
}

func (n network) ip(namespace string, commands ...string) {
	n.run(strings.Join(commands, "\n")+"\n", append(enter(namespace), "ip", "-batch", "-")...)
}

func (n network) run(stdin string, words ...string) string {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s: %v\n%s%s", cmd, err, stdin, out)
	}
	return string(out)
}
