// Package incoming keeps what other agents sent before it can be stored: entries without their block, and blocks without the
// one before them. It is a bounded cache. What it drops comes again: entries are asked for, and the next sync brings the blocks.
//
// One goroutine uses a Cache, and nothing blocks.
package incoming

import (
	"bytes"
	"slices"

	"syncagent/internal/record"
)

// Cache holds values by their hash. When it is full, the oldest value of the peer with the most bytes goes, so no peer can push
// out what others brought.
type Cache[K ~[32]byte, V any] struct {
	most, mostBytes int
	items           map[K]item[K, V]
	followers       map[K][]K // hashes of the values that wait for this one
	shares          map[record.PublicKey]*share[K]
	bytes           int

	Added   int // values, in all
	Dropped int // of them, as there was no room
}

type item[K, V any] struct {
	value V
	size  int
	from  record.PublicKey
	after K
}

// share is what one peer brought.
type share[K any] struct {
	order []K // some may have left the cache
	bytes int
}

// New returns a cache for so many values and bytes.
func New[K ~[32]byte, V any](most, mostBytes int) *Cache[K, V] {
	return &Cache[K, V]{most: most, mostBytes: mostBytes,
		items: make(map[K]item[K, V]), followers: make(map[K][]K), shares: make(map[record.PublicKey]*share[K])}
}

// Add keeps a value that a peer brought, unless it is here. It may wait for another one: After gives it back when that has come.
func (c *Cache[K, V]) Add(from record.PublicKey, k K, value V, size int, after K) {
	if c.Has(k) {
		return
	}
	c.items[k] = item[K, V]{value, size, from, after}
	if after != (K{}) {
		c.followers[after] = append(c.followers[after], k)
	}
	own := c.shares[from]
	if own == nil {
		own = new(share[K])
		c.shares[from] = own
	}
	own.order = append(own.order, k)
	own.bytes += size
	c.bytes += size
	c.Added++
	if len(own.order) > 2*c.most {
		own.order = slices.DeleteFunc(own.order, func(k K) bool { return !c.Has(k) })
	}
	for c.bytes > c.mostBytes || len(c.items) > c.most {
		if _, dropped := c.Take(c.oldest()); dropped {
			c.Dropped++
		}
	}
}

// oldest returns what to drop next. It may have left the cache already.
func (c *Cache[K, V]) oldest() (k K) {
	var most *share[K]
	var whose record.PublicKey
	for from, one := range c.shares {
		if most == nil || one.bytes > most.bytes || one.bytes == most.bytes && record.CompareKeys(from, whose) < 0 {
			most, whose = one, from
		}
	}
	k, most.order = most.order[0], most.order[1:]
	return k
}

// Len is how many values are here.
func (c *Cache[K, V]) Len() int { return len(c.items) }

// Has reports whether a value is here.
func (c *Cache[K, V]) Has(k K) bool {
	_, ok := c.items[k]
	return ok
}

// Get returns a value, which stays.
func (c *Cache[K, V]) Get(k K) (V, bool) {
	i, ok := c.items[k]
	return i.value, ok
}

// Take removes and returns a value.
func (c *Cache[K, V]) Take(k K) (V, bool) {
	i, ok := c.items[k]
	if !ok {
		return i.value, false
	}
	delete(c.items, k)
	c.bytes -= i.size
	if own := c.shares[i.from]; own.bytes > i.size {
		own.bytes -= i.size
	} else {
		delete(c.shares, i.from)
	}
	if i.after != (K{}) {
		left := slices.DeleteFunc(c.followers[i.after], func(o K) bool { return o == k })
		c.followers[i.after] = left
		if len(left) == 0 {
			delete(c.followers, i.after)
		}
	}
	return i.value, true
}

// After removes and returns the values that wait for another one.
func (c *Cache[K, V]) After(k K) []V {
	followers := c.followers[k]
	delete(c.followers, k)
	return c.takeAll(followers)
}

// Select removes and returns the values that match, in the order of their hashes.
func (c *Cache[K, V]) Select(match func(V) bool) []V {
	var found []K
	for k, i := range c.items {
		if match(i.value) {
			found = append(found, k)
		}
	}
	slices.SortFunc(found, func(a, b K) int { return bytes.Compare(a[:], b[:]) })
	return c.takeAll(found)
}

func (c *Cache[K, V]) takeAll(keys []K) (values []V) {
	for _, k := range keys {
		value, _ := c.Take(k)
		values = append(values, value)
	}
	return values
}

// Roots returns what has to come before these can be used: for each that is not here itself, for the others what they wait
// for in the end.
func (c *Cache[K, V]) Roots(of []K) (roots []K) {
	seen := make(map[K]bool)
	for _, k := range of {
		for c.Has(k) && !seen[k] {
			seen[k] = true
			k = c.items[k].after
		}
		if !seen[k] {
			seen[k] = true
			roots = append(roots, k)
		}
	}
	return roots
}
