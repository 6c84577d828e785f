package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/internal/peeraddr"
)

// reached is what became of one attempt to reach a bootstrap address.
type reached struct {
	network string // tcp or udp
	err     error
	other   string // the agent that answered, if the address names another one
}

// reachFunc returns the IP address and port at which somebody answers for host:port.
type reachFunc func(ctx context.Context, network, address string) (at string, err error)

// bootstrap checks whether an agent answers at each bootstrap address, all at the same time: by the transport that it
// names, and at host:port by TCP, which is needed there, and by UDP, which is used where TCP does not pass.
func (d *diagnosis) bootstrap(ctx context.Context, reach reachFunc) {
	targets := d.config.Bootstrap
	results := make([][]reached, len(targets))
	var all sync.WaitGroup
	for i, target := range targets {
		networks, address := dialTarget(target)
		results[i] = make([]reached, len(networks))
		for j, network := range networks {
			all.Go(func() {
				at, err := reach(ctx, network, address)
				results[i][j] = reached{network: network, err: err}
				if err == nil && j == 0 {
					results[i][j] = d.greet(ctx, network, at, peerOf(target))
				}
			})
		}
	}
	all.Wait()

	// A token has all addresses of its host, also those of bridges for containers. One that leads to the host is enough.
	found := map[string]bool{}
	for i, target := range targets {
		if id := peerOf(target); id != "" && results[i][0].err == nil && results[i][0].other == "" {
			found[id] = true
		}
	}
	var spare []string
	for i, target := range targets {
		if found[peerOf(target)] && results[i][0].err != nil {
			address, _, _ := strings.Cut(target, "/p2p/")
			spare = append(spare, address)
		} else {
			d.reached(target, results[i])
		}
	}
	if len(spare) > maxSpare {
		spare = append(spare[:maxSpare], fmt.Sprintf("and %d more", len(spare)-maxSpare))
	}
	if len(spare) > 0 {
		d.warn("bootstrap", "this does no harm; leave them out of bootstrap, or let them through firewalls",
			"no answer at further addresses of hosts that do answer: %s", strings.Join(spare, ", "))
	}
}

// maxSpare is how many needless addresses a finding names.
const maxSpare = 4

// peerOf returns the peer ID that a bootstrap address names, or "".
func peerOf(target string) string {
	_, id, _ := strings.Cut(target, "/p2p/")
	return id
}

var errNoHandshake = errors.New("the port is open, but no agent completes a handshake there")

// handshakeHint names both causes of errNoHandshake, since a paused agent does not say why it refuses.
const handshakeHint = "run syncagent status there: a paused agent refuses connections until syncagent peers resume; " +
	"if it runs and is not paused, the network drops large packets: lower the MTU of the interface, or set net.ipv4.tcp_mtu_probing=1 on both hosts"

// greet makes a handshake at an address that answers, because any program can take a connection. id may be empty.
func (d *diagnosis) greet(ctx context.Context, network, at, id string) reached {
	r := reached{network: network}
	if d.identify == nil {
		return r
	}
	k, err := d.identify(ctx, network, at)
	switch {
	case err != nil:
		r.err = fmt.Errorf("%w: %w", errNoHandshake, err)
	case id != "" && k.String() != id:
		r.other = k.String()
	}
	return r
}

// reached reports one address. The first transport is the one that is needed.
func (d *diagnosis) reached(target string, results []reached) {
	var answers, faults []string
	for _, r := range results {
		if name := strings.ToUpper(r.network); r.err == nil {
			answers = append(answers, name)
		} else {
			faults = append(faults, fmt.Sprintf("%s: %v", name, r.err))
		}
	}
	unreachable := d.fail
	if d.connected { // it has found the network, and knows the addresses of the members
		unreachable = d.warn
	}
	switch {
	case results[0].other != "":
		d.warn("bootstrap", "hosts with containers often have one address in common, such as 172.17.0.1: leave it out of bootstrap, or correct it",
			"%s leads to another agent, %s", target, results[0].other)
	case len(faults) == 0:
		d.ok("bootstrap", "%s answers by %s", target, strings.Join(answers, " and "))
	case results[0].err == nil:
		d.warn("bootstrap", "let UDP to that port through firewalls, or leave it: agents use it only where TCP does not pass", "%s answers by %s only (%s)",
			target, strings.Join(answers, " and "), strings.Join(faults, "; "))
	case len(answers) > 0 && errors.Is(results[0].err, errNoHandshake): // the port is open, so no firewall is to blame
		unreachable("bootstrap", handshakeHint, "%s answers by %s only (%s)", target, strings.Join(answers, " and "), strings.Join(faults, "; "))
	case len(answers) > 0:
		unreachable("bootstrap", "let TCP to that port through firewalls: an address without a peer ID is asked by TCP who it is", "%s answers by %s only (%s)",
			target, strings.Join(answers, " and "), strings.Join(faults, "; "))
	case errors.Is(results[0].err, errNoHandshake):
		unreachable("bootstrap", handshakeHint, "%s does not answer (%s)", target, strings.Join(faults, "; "))
	case errors.As(results[0].err, new(*net.DNSError)):
		unreachable("bootstrap", "is the name right? The agent looks only in /etc/hosts and DNS, not in mDNS (.local) or other modules of nsswitch.conf",
			"%s does not answer (%s)", target, strings.Join(faults, "; "))
	default:
		unreachable("bootstrap", "is an agent running there, is the name right, does a firewall let TCP and UDP through?", "%s does not answer (%s)",
			target, strings.Join(faults, "; "))
	}
}

// dialTarget returns the transports and the address of a bootstrap address that has been checked: host:port or a
// multiaddress.
func dialTarget(target string) (networks []string, address string) {
	parts := strings.Split(target, "/")
	if len(parts) < 5 {
		return []string{"tcp", "udp"}, target
	}
	return []string{parts[3]}, net.JoinHostPort(parts[2], parts[4])
}

const reachTimeout = 3 * time.Second

// reacher tries addresses as the agent does.
type reacher struct {
	lookup func(ctx context.Context, network, host string) ([]net.IP, error)
}

// reach is a reachFunc. It tries the IP addresses of a name at the same time, after a lookup that has its own time.
func (r reacher) reach(ctx context.Context, network, address string) (at string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	lookupCtx, cancel := context.WithTimeout(ctx, peeraddr.LookupTimeout)
	defer cancel()
	ips, err := r.lookup(lookupCtx, "ip", host)
	if err != nil {
		return "", err
	}
	ips = ips[:min(len(ips), peeraddr.MaxPerPeer)]
	errs := make([]error, len(ips))
	var all sync.WaitGroup
	for i, ip := range ips {
		all.Go(func() { errs[i] = knock(ctx, network, net.JoinHostPort(ip.String(), port)) })
	}
	all.Wait()
	if i := slices.Index(errs, nil); i >= 0 {
		return net.JoinHostPort(ips[i].String(), port), nil
	}
	return "", cmp.Or(cmp.Or(errs...), errors.New("the name has no address"))
}

// knock reports whether somebody answers at an IP address and port. For UDP it begins QUIC with a version that nobody speaks: every
// QUIC server answers with the versions that it does (RFC 9000, section 6). It leaves no trace there. A handshake would, as that of a
// host that waits for admission or keeps hanging up.
func knock(ctx context.Context, network, address string) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok && !errors.Is(err, context.DeadlineExceeded) {
			return op.Err
		}
		return errors.New("timeout")
	}
	defer conn.Close() //nolint:errcheck // nothing was to be kept
	if network != "udp" {
		return nil
	}
	answer := make([]byte, 1500)
	for {
		if _, err := conn.Write(quicProbe()); err != nil {
			return fmt.Errorf("send: %w", err)
		}
		_ = conn.SetReadDeadline(time.Now().Add(reachTimeout / 6)) // then again: datagrams get lost
		n, err := conn.Read(answer)
		if n > 5 && answer[0]&0x80 != 0 && [4]byte(answer[1:5]) == [4]byte{} {
			return nil
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return errors.New("nobody listens on that UDP port")
		}
		if ctx.Err() != nil {
			return errors.New("no QUIC answer")
		}
	}
}

// quicProbe is a QUIC long header with a version reserved for this use, as long as servers demand.
func quicProbe() []byte {
	p := make([]byte, 1200)
	copy(p, []byte{0xc0, 0x1a, 0x2a, 0x3a, 0x4a, 8})
	_, _ = rand.Read(p[6:14]) // destination connection ID
	p[14] = 8
	_, _ = rand.Read(p[15:23]) // source connection ID
	return p
}
