package dial

import "slices"

// BootstrapIsLost reports whether there are bootstrap addresses, and the last attempt at each has failed. If one leads to this host, it
// has not.
func (d *Dialer) BootstrapIsLost() bool {
	attempts := groupByPeer(d.o.Gate.Bootstrap())
	if len(attempts) == 0 || slices.ContainsFunc(attempts, func(a attempt) bool { return d.isConnected(a.Peer()) }) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(attempts, func(a attempt) bool { return d.outcomes[a.Text] == "" })
}
