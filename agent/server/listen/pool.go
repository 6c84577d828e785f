package listen

import (
	"cmp"
	"container/list"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"syscall"
)

// maxConns bounds the open connections of a listener.
const maxConns = 1 << 14

// connLimit returns maxConns, or a quarter of the files that the process may open if that is less. There are three listeners at most,
// so their callers cannot take the files that the store needs, or that root needs to get in.
func connLimit() int {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return maxConns
	}
	return int(min(maxConns, files.Cur/4))
}

// owner is the user for whom a connection counts. All connections by TCP have the same owner.
type owner struct {
	uid        uint32
	privileged bool // see access.Caller
}

// pool holds open connections, up to a limit that users share fairly. One user may fill it. Then the connections of others replace
// that user's, until each has the same number. Privileged users replace all others. It is safe for concurrent use.
type pool struct {
	limit int
	// rotate: a user's new connection replaces that user's oldest, instead of being refused.
	rotate bool

	mu    sync.Mutex
	open  int
	conns map[owner]*list.List // of *conn, the oldest first; none is empty
}

// add takes a connection in. If the pool is full it returns the connection that the caller must close: another one, or c itself.
func (p *pool) add(c *conn) (surplus *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open >= p.limit {
		surplus = p.replacedBy(c.owner)
		if surplus == nil {
			return c
		}
		p.unlink(surplus)
	}
	if p.conns == nil {
		p.conns = map[owner]*list.List{}
	}
	if p.conns[c.owner] == nil {
		p.conns[c.owner] = list.New()
	}
	c.place = p.conns[c.owner].PushBack(c)
	p.open++
	return surplus
}

// replacedBy returns the connection that makes room for one of a user, or nil: the oldest of the user with the most.
func (p *pool) replacedBy(user owner) *conn {
	own := p.conns[user]
	var victim *list.List
	highest := 1 // with one more, the user must not be ahead of the victim
	if own != nil {
		highest += own.Len()
	}
	for other, conns := range p.conns {
		weight := conns.Len()
		switch {
		case other.privileged && !user.privileged:
			continue
		case user.privileged && !other.privileged:
			weight += math.MaxInt32 / 2
		}
		if weight > highest {
			victim, highest = conns, weight
		}
	}
	if victim == nil && p.rotate {
		victim = own
	}
	if victim == nil {
		return nil
	}
	return victim.Front().Value.(*conn)
}

// remove frees the place of a connection, if it has one.
func (p *pool) remove(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unlink(c)
}

func (p *pool) unlink(c *conn) {
	if c.place == nil {
		return
	}
	conns := p.conns[c.owner]
	conns.Remove(c.place)
	c.place = nil
	p.open--
	if conns.Len() == 0 {
		delete(p.conns, c.owner)
	}
}

// describeFull says who holds the most connections if the pool is full, and nothing otherwise.
func (p *pool) describeFull(namesUser bool) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open < p.limit {
		return ""
	}
	text := fmt.Sprintf("all %d connections are in use", p.limit)
	if !namesUser || p.open == 0 {
		return text
	}
	most := slices.MaxFunc(slices.Collect(maps.Keys(p.conns)), func(a, b owner) int {
		return cmp.Or(cmp.Compare(p.conns[a].Len(), p.conns[b].Len()), cmp.Compare(b.uid, a.uid))
	})
	return fmt.Sprintf("%s: uid %d holds the most", text, most.uid)
}

// all returns the open connections.
func (p *pool) all() []*conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make([]*conn, 0, p.open)
	for _, conns := range p.conns {
		for e := conns.Front(); e != nil; e = e.Next() {
			all = append(all, e.Value.(*conn))
		}
	}
	return all
}
