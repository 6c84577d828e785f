package hostcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/peeraddr"
)

// maxGiven is how many addresses --peer may put into a token. So many always fit beside the three other kinds.
const maxGiven = acl.MaxBootstrap / 4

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

// AddPeerFlag lets the admin put addresses into a token. CheckPeers checks them.
func AddPeerFlag(cmd *cobra.Command, peers *[]string) {
	cmd.Flags().StringSliceVar(peers, "peer", nil, "new hosts also connect to `ADDR`, such as a DNS name for several members: host:port or a multiaddress")
}

// CheckPeers returns the addresses of --peer for a token.
func CheckPeers(given []string) ([]string, error) {
	peers := trimPeers(given)
	if len(peers) > maxGiven {
		return nil, cli.Usagef("--peer has %d addresses, the limit is %d", len(peers), maxGiven)
	}
	for _, a := range peers {
		if len(a) > acl.MaxAddress || strings.ContainsFunc(a, func(c rune) bool { return c <= ' ' || c > '~' }) {
			return nil, cli.Usagef("--peer %.80q: want at most %d ASCII characters, without spaces", a, acl.MaxAddress)
		}
		if err := cmp.Or(peeraddr.CheckBootstrap(a), peeraddr.CheckHost(a)); err != nil {
			return nil, cli.Usagef("--peer: %v", err)
		}
	}
	return peers, nil
}

// trimPeers removes the spaces that people type after a comma.
func trimPeers(given []string) (peers []string) {
	for _, a := range given {
		if trimmed := strings.TrimSpace(a); trimmed != "" {
			peers = append(peers, trimmed)
		}
	}
	return peers
}

// tokenAddresses returns the addresses for a token: the given ones, this host's, those of other members, and those that this host
// bootstraps from. Without a configuration, the agent that the flags name stands for this host.
func tokenAddresses(ctx context.Context, env *cli.Env, cfg *config.Config, given []string) []string {
	ctx, cancel := context.WithTimeout(ctx, cli.ShortTimeout)
	defer cancel()
	if cfg == nil {
		id, _ := cli.Ask(ctx, env, env.Agent().Agent.ID, &apiv1.IDRequest{}) // callers warn of a token without addresses
		return shareRoom(given, id.GetAddrs(), id.GetMembers())
	}
	key, err := keys.Load(cfg.IdentityFile())
	if err != nil { // without a key, only the others are listed
		return shareRoom(given, cfg.Bootstrap)
	}
	self := record.KeyOf(key).String()
	var own, members []string
	for _, a := range cfg.Addresses() {
		own = append(own, withPeer(a, self))
	}
	local := &cli.Env{Program: env.Program, Socket: cfg.API.Socket} // whatever agent the flags name
	if id, err := cli.Ask(ctx, local, local.Agent().Agent.ID, &apiv1.IDRequest{}); err == nil && id.GetPeerId() == self {
		members = id.GetMembers()
	}
	return shareRoom(given, own, members, cfg.Bootstrap)
}

// shareRoom joins lists of addresses, without doubles. If not all fit into a token, the longest lists lose their last ones.
func shareRoom(lists ...[]string) []string {
	for most := acl.MaxBootstrap; ; most-- {
		var all []string
		for _, list := range lists {
			for _, a := range list[:min(len(list), most)] {
				if !slices.Contains(all, a) {
					all = append(all, a)
				}
			}
		}
		if len(all) <= acl.MaxBootstrap {
			return all
		}
	}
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
