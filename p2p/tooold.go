package p2p

import (
	"slices"
	"strings"
)

// oldestFormat is the format that a peer has to know. One that knows no marks could never take a compacted chain.
const oldestFormat = 2

// tooOld returns the message of the alarm about connected members that are refused for their format, or "" if none is.
func (n *Node) tooOld() string {
	var names []string
	for _, s := range n.sessions.all() {
		if s.role == member && s.tooOld.Load() {
			names = append(names, n.runs.nameOf(s.key))
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "this host does not sync with " + strings.Join(names, ", ") + ": the release there is too old"
}
