package signing

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/peeraddr"
)

// maxGiven is how many addresses --peer may put into a token. So many always fit beside the three other kinds.
const maxGiven = acl.MaxBootstrap / 4

// AnyRemote reports whether one of the multiaddresses or host:port may be of or for another host.
func AnyRemote(addresses []string) bool {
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
	peers := TrimPeers(given)
	if len(peers) > maxGiven {
		return nil, cli.Usagef("--peer has %d addresses, the limit is %d", len(peers), maxGiven)
	}
	for _, a := range peers {
		if len(a) > acl.MaxAddress || strings.ContainsFunc(a, func(c rune) bool { return c <= ' ' || c > '~' }) {
			return nil, cli.Usagef("--peer %.80q: want at most %d ASCII characters, without spaces", a, acl.MaxAddress)
		}
		if err := cmp.Or(peeraddr.CheckHost(a), peeraddr.CheckBootstrap(a)); err != nil {
			return nil, cli.Usagef("--peer: %v", err)
		}
	}
	return peers, nil
}

// TrimPeers removes the spaces that people type after a comma, and adds the default port to a host without one.
func TrimPeers(given []string) (peers []string) {
	for _, a := range given {
		if trimmed := strings.TrimSpace(a); trimmed != "" {
			peers = append(peers, peeraddr.WithPort(trimmed))
		}
	}
	return peers
}

// TokenAddresses returns the addresses for a token: the given ones, this host's, those of other members, and those that this host
// bootstraps from. Without a configuration, the agent that the flags name stands for this host.
func TokenAddresses(ctx context.Context, env *cli.Env, cfg LocalConfig, given []string) []string {
	ctx, cancel := context.WithTimeout(ctx, cli.ShortTimeout)
	defer cancel()
	if cfg == nil {
		id, _ := cli.Ask(ctx, env, env.Agent().Agent.ID, &apiv1.IDRequest{}) // callers warn of a token without addresses
		return shareRoom(given, id.GetAddrs(), id.GetMembers())
	}
	return cfg.tokenAddresses(ctx, env, given)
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
