package feed

import "sync"

// Holdback passes rows on to its subscribers in order, and can hold the last ones back. The zero value holds none.
type Holdback struct {
	Subscribers Subscribers

	mu   sync.Mutex // is taken before that of Subscribers
	held []Row
}

// Hold keeps a row from the subscribers until the next Release.
func (h *Holdback) Hold(row Row) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = append(h.held, row)
}

// Release notifies the subscribers of the rows that are held, and then of these.
func (h *Holdback) Release(rows ...Row) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, row := range append(h.held, rows...) {
		h.Subscribers.Notify(row)
	}
	h.held = nil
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
