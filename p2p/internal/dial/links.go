package dial

import (
	"bytes"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/peeraddr"
)

// Standing returns those of the connected members of a partial network that this host keeps however idle they are: first its bootstrap
// hosts, then its links, and stand-ins for the links that are missing. If it kept fewer, it would dial again.
func (d *Dialer) Standing(connected []peer.ID) (standing []peer.ID) {
	bootstrap := d.o.Gate.Bootstrap()
	var links, others []peer.ID
	d.mu.Lock()
	for _, id := range connected {
		switch {
		case slices.ContainsFunc(bootstrap, func(t peeraddr.Target) bool { return t.Peer() == id }):
			standing = append(standing, id)
		case d.links[id]:
			links = append(links, id)
		default:
			others = append(others, id)
		}
	}
	d.mu.Unlock()
	standing = append(standing, links...)
	missing := min(d.o.Links-len(standing), len(others))
	if missing <= 0 {
		return standing
	}
	slices.SortFunc(others, func(a, b peer.ID) int {
		rankA, rankB := d.rank(a), d.rank(b)
		return bytes.Compare(rankA[:], rankB[:])
	})
	return append(standing, others[:missing]...)
}

// noteLinks keeps the links of the plan for Standing.
func (d *Dialer) noteLinks(p *plan) {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.links)
	for _, m := range p.members {
		if m.isLink {
			d.links[m.id] = true
		}
	}
}
