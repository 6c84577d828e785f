package compact

import (
	"encoding/binary"
	"sync"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// peers is what the store knows of members that know format 1 only. They take a block when they know all blocks that it links
// to. So as long as such members come, blocks are not dropped. It is safe for concurrent use.
type peers struct {
	mu     sync.Mutex
	old    map[record.PublicKey]bool
	met    int64 // agent time at which one was met last, Unix milliseconds
	stored int64 // the same in row mo
}

// oldPeerGone is how long no such member was met when blocks may go.
const oldPeerGone = 7 * 24 * time.Hour

// Met notes which format a member knows.
func (c *Compactor) Met(member record.PublicKey, format uint16) {
	now := c.loop.Clock.Milli()
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	if format >= 2 {
		delete(c.peers.old, member)
		return
	}
	if c.peers.old == nil {
		c.peers.old = make(map[record.PublicKey]bool)
	}
	c.peers.old[member], c.peers.met = true, now
}

// IsOld reports whether a member knows format 1 only.
func (c *Compactor) IsOld(member record.PublicKey) bool {
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	return c.peers.old[member]
}

// gone reports whether no such member was met for long.
func (p *peers) gone(now int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.old) == 0 && now-p.met > oldPeerGone.Milliseconds()
}

// load reads when one was met last.
func (p *peers) load(v disk.View) error {
	met, ok, err := v.Get(schema.OldPeerKey)
	if ok {
		p.met = int64(binary.BigEndian.Uint64(met))
		p.stored = p.met
	}
	return err
}

// store writes down when one was met, if that is news.
func (p *peers) store(t *apply.Turn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.met-p.stored > time.Hour.Milliseconds() || p.stored == 0 && p.met != 0 {
		t.NoteOldPeer(p.met)
		p.stored = p.met
	}
	return nil
}
