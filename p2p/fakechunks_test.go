package p2p

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"syncagent/internal/record"
)

// fakeChunks is the part of fakeReplica that holds and wants chunks.
type fakeChunks struct {
	mu     sync.Mutex
	held   map[record.ID][]byte
	lacks  []record.ChunkWant
	asked  map[record.ID]bool
	served int
	sends  byte // is added to what is served
}

func (c *fakeChunks) ChunkWants(_ record.PublicKey, limit int) (out []record.ChunkWant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range c.lacks {
		if c.held[w.Chunk] == nil && !c.asked[w.Chunk] && len(out) < limit {
			c.asked[w.Chunk] = true
			out = append(out, w)
		}
	}
	return out
}

func (c *fakeChunks) lacksNoChunk() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(c.lacks, func(w record.ChunkWant) bool { return c.held[w.Chunk] == nil })
}

func (c *fakeChunks) TakeChunk(_ context.Context, _ record.PublicKey, w record.ChunkWant, a record.Answer) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.asked, w.Chunk)
	if a.Status == record.Here && record.ChunkID(a.Entry) != w.Chunk {
		return fmt.Errorf("%w: another chunk", record.ErrFormat)
	}
	if a.Status == record.Here {
		c.held[w.Chunk] = bytes.Clone(a.Entry)
	}
	return nil
}

func (c *fakeChunks) GiveBack(ws []record.ChunkWant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range ws {
		delete(c.asked, w.Chunk)
	}
}

func (c *fakeChunks) ServeChunk(_ record.PublicKey, w record.ChunkWant) record.Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	data := c.held[w.Chunk]
	if data == nil {
		return record.Answer{}
	}
	c.served++
	data = bytes.Clone(data)
	data[0] += c.sends
	return record.Answer{Status: record.Here, Entry: data}
}

// lack makes b want n chunks that a has.
func lack(a, b *agent, n int) {
	a.fakeChunks.mu.Lock()
	defer a.fakeChunks.mu.Unlock()
	b.fakeChunks.mu.Lock()
	defer b.fakeChunks.mu.Unlock()
	for i := range n {
		data := bytes.Repeat([]byte{byte(i), byte(i >> 8)}, record.ChunkSize/2)
		id := record.ChunkID(data)
		a.fakeChunks.held[id] = data
		b.lacks = append(b.lacks, record.ChunkWant{PathKey: record.Tag{1}, Version: record.Version{HLC: 1}, Chunk: id})
	}
}

func (c *fakeChunks) complete() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range c.lacks {
		if c.held[w.Chunk] == nil {
			return false
		}
	}
	return true
}
