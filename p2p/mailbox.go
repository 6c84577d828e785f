package p2p

import (
	"sync"

	"syncagent/internal/sys/pause"
)

// mailbox is a bounded queue whose reader takes all items at once. A full one refuses items: a sync brings what is lost. It is safe
// for concurrent use, and never blocks.
type mailbox[T any] struct {
	ready    pause.Signal // notified when an item was added
	maxItems int
	maxBytes int

	mu    sync.Mutex
	items []T
	bytes int
}

// newMailbox returns a mailbox for so many items, and so many bytes in all.
func newMailbox[T any](maxItems, maxBytes int) *mailbox[T] {
	return &mailbox[T]{ready: pause.NewSignal(), maxItems: maxItems, maxBytes: maxBytes}
}

// put adds an item of so many bytes. It returns false if the mailbox is full.
func (m *mailbox[T]) put(item T, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.items) >= m.maxItems || m.bytes+bytes > m.maxBytes {
		return false
	}
	m.items = append(m.items, item)
	m.bytes += bytes
	m.ready.Notify()
	return true
}

// take removes and returns all items.
func (m *mailbox[T]) take() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	items := m.items
	m.items, m.bytes = nil, 0
	return items
}
