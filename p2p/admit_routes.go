package p2p

import (
	"net/netip"
	"slices"
	"strings"
)

// trip is an attempt of a survey: to reach one IP address and port of a bootstrap address, or a lookup that got no answer.
type trip struct {
	addr    string
	place   string // empty: the lookup
	self    bool   // this host has answered
	noRoute bool
}

// blindnessOf says why the silence of the other bootstrap hosts proves nothing, or returns "". One name without an answer is enough:
// its host may run, and be the only one that does.
func blindnessOf(trips []trip) string {
	var names []string
	for _, t := range trips {
		if t.place == "" {
			names = append(names, t.addr)
		}
	}
	if len(names) > 0 {
		slices.Sort(names)
		return "it waits for DNS to answer for " + strings.Join(names, ", ")
	}
	if unrouted := unroutedOf(trips); unrouted != "" {
		return "it has no route to " + unrouted
	}
	return ""
}

// unroutedOf names the bootstrap addresses without a route, if there is no route to any other host. Otherwise it returns "".
func unroutedOf(trips []trip) string {
	var names []string
	for _, t := range trips {
		switch {
		case slices.ContainsFunc(trips, t.isExplainedBy):
		case !t.noRoute:
			return ""
		default:
			names = append(names, t.addr)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// isExplainedBy reports whether t was meant for this host, given that own has found it. Its name may also have an address of the
// other IP version, at which it does not listen or has no route.
func (t trip) isExplainedBy(own trip) bool {
	return own.self && own.addr == t.addr && (t.self || t.isIPv4() != own.isIPv4())
}

func (t trip) isIPv4() bool {
	at, err := netip.ParseAddrPort(t.place)
	return err == nil && at.Addr().Is4()
}
