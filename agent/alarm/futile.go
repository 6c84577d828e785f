package alarm

import (
	"fmt"
	"slices"
	"time"

	"syncagent/internal/sys/stall"
	"syncagent/p2p"
)

// futileLimit is how many syncs in a row have to end for nothing. One or two are a break of the line.
const futileLimit = 3

// futility notices syncs that keep ending before they have stored anything. Their bytes look like a slow transfer.
type futility struct {
	timer stall.Timer    // runs from the first futile sync
	peer  p2p.PeerStatus // with the most of them
	seen  time.Time      // when that peer was last connected
}

// look takes the connected members, and the time of the look before.
func (f *futility) look(connected []p2p.PeerStatus, looked, now time.Time) {
	var worst p2p.PeerStatus
	for _, p := range connected {
		if !p.Equal && p.FutileSyncs > worst.FutileSyncs {
			worst = p
		}
		if p.Lag > 0 && p.FutileSyncs == 0 && p.LastArriving.After(looked) { // another peer is bringing the blocks
			f.timer.Step()
		}
	}
	recovered := slices.ContainsFunc(connected, func(p p2p.PeerStatus) bool { return p.Peer == f.peer.Peer })
	switch {
	case worst.FutileSyncs > 0:
		f.peer = worst
		f.seen = now
		f.timer.Begin()
	case recovered, now.Sub(f.seen) > 2*stall.Limit: // a shorter absence is just the next break
		f.timer.End()
	}
}

// message returns "" unless the syncs are stalled.
func (f *futility) message() string {
	if !f.timer.Stalled() || f.peer.FutileSyncs < futileLimit {
		return ""
	}
	return fmt.Sprintf("syncs with %s keep ending before anything is stored: a connection has to last for one whole write", nameOf(f.peer))
}
