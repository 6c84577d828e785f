package feed

import (
	"sync"
	"time"
)

// Holdback passes rows on to its subscribers in order, and can hold the last ones back. The zero value holds none.
type Holdback struct {
	Subscribers Subscribers

	mu    sync.Mutex // is taken before that of Subscribers
	held  []Row
	timer *time.Timer // releases them; nil: none are held
}

// Hold keeps a row from the subscribers until the next Release. That comes by itself when the first row has waited for the limit.
func (h *Holdback) Hold(row Row, limit time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = append(h.held, row)
	if h.timer == nil {
		h.timer = time.AfterFunc(limit, func() { h.Release() })
	}
}

// Release notifies the subscribers of the rows that are held, and then of these.
func (h *Holdback) Release(rows ...Row) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, row := range append(h.held, rows...) {
		h.Subscribers.Notify(row)
	}
	if h.timer != nil {
		h.timer.Stop()
	}
	h.held, h.timer = nil, nil
}

// Limit returns the highest number up to last that is not held.
func (h *Holdback) Limit(last uint64) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.held) == 0 {
		return last
	}
	return min(last, h.held[0].Number-1)
}
