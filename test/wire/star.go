package wire

import (
	"net"
	"slices"
)

// SetStar makes these agents hubs, and puts each other one behind a NAT of its own: it can dial hubs, and nobody can dial it. The latency
// is that between such a *shop* and a hub. Cuts apply in addition. Without hubs, all reach each other.
func (w *Network) SetStar(hubs ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hubs = hubs
	w.opened = map[Link]bool{}
}

// IsShop reports whether an agent is behind a NAT.
func (w *Network) IsShop(i int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isShop(i)
}

// isShop is IsShop for a caller that holds mu.
func (w *Network) isShop(i int) bool { return len(w.hubs) > 0 && !slices.Contains(w.hubs, i) }

// passesNAT decides about a UDP packet: a shop gets only those of hubs to which it has sent one. The caller holds mu.
func (w *Network) passesNAT(l Link) bool {
	if w.isShop(l.From) && !w.isShop(l.To) {
		w.opened[Link{l.To, l.From}] = true
	}
	return !w.isShop(l.To) || w.opened[l]
}

// source returns the address from which the TCP connections of an agent seem to come. The caller holds mu.
func (w *Network) source(i int) net.IP {
	if w.isShop(i) {
		return place(len(w.hosts) + i)
	}
	return place(i)
}
