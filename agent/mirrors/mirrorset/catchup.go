package mirrorset

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

const (
	catchUpAtMost = 5 * time.Second
	catchUpPoll   = 20 * time.Millisecond
	syncedPoll    = time.Second
)

// CatchUp finds out whether this agent has received what others wrote while it was down.
type CatchUp struct {
	done   chan struct{} // closed when it has, or when no member can be reached
	synced atomic.Bool   // it has
}

// NewCatchUp returns a CatchUp for Run.
func NewCatchUp() *CatchUp { return &CatchUp{done: make(chan struct{})} }

// Run waits until this agent has synced with one of the members. A host that is alone in its network does not wait.
func (c *CatchUp) Run(ctx context.Context, members func() []record.PublicKey, peers func() []p2p.PeerStatus) {
	c.synced.Store(catchUp(ctx, members, peers, catchUpAtMost))
	close(c.done)
	for !c.synced.Load() && pause.For(ctx, syncedPoll) {
		c.synced.Store(catchUp(ctx, members, peers, 0))
	}
}

// catchUp waits for the first sync with a member and reports whether there was one. It gives up when none has been
// connected for so long; a sync that is under way may take any time.
func catchUp(ctx context.Context, members func() []record.PublicKey, peers func() []p2p.PeerStatus, atMost time.Duration) bool {
	for since := time.Now(); ; {
		n, now := len(members()), peers()
		switch {
		case n == 1 || slices.ContainsFunc(now, func(p p2p.PeerStatus) bool { return p.Member && !p.LastSync.IsZero() }):
			return true
		case n == 0 || slices.ContainsFunc(now, func(p p2p.PeerStatus) bool { return p.Member && p.Connected }):
			since = time.Now() // no policy yet, which says who the others are; or one of them is there
		case time.Since(since) >= atMost:
			return false
		}
		if !pause.For(ctx, catchUpPoll) {
			return false
		}
	}
}

// Synced reports whether this agent has synced with a member since its start.
func (c *CatchUp) Synced() bool { return c.synced.Load() }
