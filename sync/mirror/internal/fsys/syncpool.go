package fsys

import (
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"
)

// SyncPool syncs and closes files, several at a time: the file system commits them together.
type SyncPool struct {
	errgroup.Group

	mu     sync.Mutex
	Failed map[string]error // by path; read it after Wait
}

// NewSyncPool returns an empty pool.
func NewSyncPool() *SyncPool {
	p := &SyncPool{Failed: map[string]error{}}
	p.SetLimit(8)
	return p
}

// Sync syncs and closes a file in the background. It blocks while the pool is full.
func (p *SyncPool) Sync(path string, f File) {
	p.Go(func() error {
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.Failed[path] = err
		}
		return nil
	})
}
