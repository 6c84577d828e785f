package p2p

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/alarmcode"
)

// ErrPortInUse is wrapped by the error of New if another process listens on one of the addresses.
var ErrPortInUse = errors.New("port is in use by another process")

var (
	errNoFamily  = errors.New("the kernel of this host lacks their address family")
	errNoAddress = errors.New("this host does not have the address")
)

// listen listens on the addresses, and skips those that this host lacks as long as it has another one: the defaults are for hosts
// with and without IPv6, and a VPN may come up long after the agent.
func (n *Node) listen(addrs []ma.Multiaddr) error {
	var missing []error
	var foreign []string
	for _, a := range addrs {
		err := n.open(a)
		switch {
		case err == nil:
			continue
		case errors.Is(err, errNoFamily):
			foreign = append(foreign, a.String())
		case errors.Is(err, errNoAddress):
			n.absent = append(n.absent, a)
		case errors.Is(err, ErrPortInUse):
			return err
		default:
			return fmt.Errorf("%w; change the setting listen", err)
		}
		missing = append(missing, err)
	}
	if len(missing) > 0 && len(missing) == len(addrs) {
		return fmt.Errorf("%w; set listen to an address of this host", errors.Join(missing...))
	}
	if len(foreign) > 0 {
		n.log.Info("addresses passed over: "+errNoFamily.Error(), "listen", foreign)
	}
	n.listenAgain()
	return nil
}

// listenAgain tries the addresses that the host lacked.
func (n *Node) listenAgain() {
	if len(n.absent) == 0 {
		return // there is no alarm to end
	}
	var failed []string
	n.absent = slices.DeleteFunc(n.absent, func(a ma.Multiaddr) bool {
		err := n.open(a)
		if err != nil {
			failed = append(failed, err.Error())
		}
		return err == nil
	})
	n.alarm(alarmcode.PartClosed, strings.Join(failed, "; "))
}

// open listens on one address.
func (n *Node) open(a ma.Multiaddr) error {
	// Its Listen hides the errors, and logs each attempt.
	err := n.host.Network().(*swarm.Swarm).AddListenAddr(a) //nolint:forcetypeassert // nethost.New made it
	if err == nil {
		return nil
	}
	switch text := err.Error(); { // not all transports wrap the system's error
	case strings.Contains(text, syscall.EADDRINUSE.Error()):
		err = ErrPortInUse
	case strings.Contains(text, syscall.EAFNOSUPPORT.Error()):
		err = errNoFamily
	case strings.Contains(text, syscall.EADDRNOTAVAIL.Error()):
		err = errNoAddress
	}
	return fmt.Errorf("listen on %s: %w", a, err)
}
