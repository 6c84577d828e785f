package hostcmd

import (
	"slices"
	"strings"
)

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
