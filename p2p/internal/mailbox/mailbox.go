// Package mailbox has the bounded queues between the parts of a network node. Nothing in it blocks.
package mailbox

import (
	"sync"

	"syncagent/internal/pause"
)

// Box is a bounded queue whose reader takes all items at once. A full one refuses items: a sync brings what is lost.
type Box[T any] struct {
	Ready    pause.Signal // notified when an item was added
	maxItems int
	maxBytes int

	mu    sync.Mutex
	items []T
	bytes int
}

// New returns a box for so many items, and so many bytes in all.
func New[T any](maxItems, maxBytes int) *Box[T] {
	return &Box[T]{Ready: pause.NewSignal(), maxItems: maxItems, maxBytes: maxBytes}
}

// Put adds an item of so many bytes. It returns false if the mailbox is full.
func (m *Box[T]) Put(item T, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.items) >= m.maxItems || m.bytes+bytes > m.maxBytes {
		return false
	}
	m.items = append(m.items, item)
	m.bytes += bytes
	m.Ready.Notify()
	return true
}

// Len returns how many items wait.
func (m *Box[T]) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.items)
}

// Take removes and returns all items.
func (m *Box[T]) Take() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	items := m.items
	m.items, m.bytes = nil, 0
	return items
}
