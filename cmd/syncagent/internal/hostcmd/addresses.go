package hostcmd

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"syncagent/acl"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/crdtstore/record"
)

// Free ports are picked below the range that Linux uses for outgoing connections, so that they are still free when the agent
// starts.
const (
	firstPort = 20000
	lastPort  = 32000
)

// triedPorts counts ports from a random one on. So processes that run at the same time choose different ports, and one process chooses
// none twice: the agent that gets it may start much later.
var triedPorts atomic.Uint32

func init() { triedPorts.Store(rand.Uint32N(lastPort)) }

// FreePort returns a port that is free for TCP and UDP. One process never gets the same port twice.
func FreePort() (int, error) { return freePort(isFree) }

// freePort returns the next port that free accepts.
func freePort(free func(port int) bool) (int, error) {
	const span = lastPort - firstPort
	for range span {
		port := firstPort + int(triedPorts.Add(1)%span)
		if free(port) {
			return port, nil
		}
	}
	return 0, errors.New("no free port found: choose addresses with --listen")
}

// isFree reports whether the port is free for TCP and UDP on all addresses.
func isFree(port int) bool {
	address := ":" + strconv.Itoa(port)
	l, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	defer l.Close() //nolint:errcheck // nothing was sent
	u, err := net.ListenPacket("udp", address)
	if err != nil {
		return false
	}
	_ = u.Close()
	return true
}

// listenAddresses returns the addresses for the configuration: the given ones, or the defaults. Port 0, and in a private
// folder the default port, is replaced by a free one.
func listenAddresses(given []string, private bool) ([]string, error) {
	addresses, replaced := given, "0"
	if len(given) == 0 {
		addresses, replaced = config.Default().Listen, "7424"
		if !private {
			return addresses, nil
		}
	}
	place := regexp.MustCompile("(/tcp/|/udp/)" + replaced + "(/|$)")
	if !slices.ContainsFunc(addresses, place.MatchString) {
		return addresses, nil
	}
	port, err := FreePort()
	if err != nil {
		return nil, err
	}
	out := make([]string, len(addresses))
	for i, a := range addresses {
		out[i] = place.ReplaceAllString(a, fmt.Sprintf("${1}%d${2}", port))
	}
	return out, nil
}

// freeHTTP returns a free address for health and metrics, beside those on which the agent will listen.
func freeHTTP(listen []string) (string, error) {
	port, err := freePort(func(port int) bool {
		taken := func(a string) bool { return slices.Contains(strings.Split(a, "/"), strconv.Itoa(port)) }
		return isFree(port) && !slices.ContainsFunc(listen, taken)
	})
	return fmt.Sprintf("127.0.0.1:%d", port), err
}

// anyRemote reports whether one of the multiaddresses or host:port may be of or for another host.
func anyRemote(addresses []string) bool {
	return slices.ContainsFunc(addresses, func(a string) bool {
		host, _, err := net.SplitHostPort(a)
		if parts := strings.Split(a, "/"); err != nil && len(parts) > 2 {
			host = parts[2]
		}
		ip := net.ParseIP(host)
		return host != "localhost" && (ip == nil || !ip.IsLoopback())
	})
}

// bootstrapAddresses returns the addresses in a token: this agent's first, then those that it bootstraps from itself. If not all
// fit, each kind gets half of the room.
func bootstrapAddresses(cfg config.Config) (addresses []string) {
	if key, err := keys.Load(cfg.IdentityFile()); err == nil { // without a key, only the others are listed
		for _, a := range cfg.Addresses() {
			addresses = append(addresses, withPeer(a, record.KeyOf(key).String()))
		}
	}
	own := min(len(addresses), max(acl.MaxBootstrap/2, acl.MaxBootstrap-len(cfg.Bootstrap)))
	addresses = append(addresses[:own], cfg.Bootstrap...)
	return addresses[:min(len(addresses), acl.MaxBootstrap)]
}

// withPeer appends the peer ID to a multiaddress without one. HOST:PORT has no place for it.
func withPeer(address, peerID string) string {
	if !strings.HasPrefix(address, "/") || strings.Contains(address, "/p2p/") {
		return address
	}
	return strings.TrimSuffix(address, "/") + "/p2p/" + peerID
}

// mergePeers puts added addresses first. An address with a peer ID replaces all earlier ones of that peer.
func mergePeers(known, added []string) []string {
	out := slices.Clone(added)
	for _, k := range known {
		_, id, named := strings.Cut(k, "/p2p/")
		replaced := named && slices.ContainsFunc(added, func(a string) bool { return strings.HasSuffix(a, "/p2p/"+id) })
		if !replaced && !slices.Contains(out, k) {
			out = append(out, k)
		}
	}
	return out
}
