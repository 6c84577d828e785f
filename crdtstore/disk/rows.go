package disk

import "iter"

// View is one state of the rows. It must be closed. Not safe for concurrent use.
type View interface {
	// Get returns a copy of a row's value; ok is false if there is no such row.
	Get(key []byte) (value []byte, ok bool, err error)
	// Scan calls fn for the rows with this prefix, from key start on (inclusive), in ascending order, or descending with
	// down. A nil start means from the first (last) row. Key and value are valid during the call only. Scan ends when fn
	// returns false or an error.
	Scan(prefix, start []byte, down bool, fn func(key, value []byte) (bool, error)) error
	Close()
}

// Rows is a set of changes for one commit. A later change of a key replaces an earlier one.
type Rows struct {
	changes map[string][]byte // nil deletes
	size    int
}

// NewRows returns an empty set.
func NewRows() *Rows { return NewRowsFor(0) }

// NewRowsFor returns an empty set with room for so many rows.
func NewRowsFor(n int) *Rows { return &Rows{changes: make(map[string][]byte, n)} }

// Set sets the value of a row. It keeps value, which must not be changed afterwards.
func (r *Rows) Set(key, value []byte) {
	if value == nil {
		value = []byte{}
	}
	r.changes[string(key)] = value
	r.size += len(key) + len(value)
}

// Delete removes a row.
func (r *Rows) Delete(key []byte) {
	r.changes[string(key)] = nil
	r.size += len(key)
}

// Changes reports whether the set changes this row.
func (r *Rows) Changes(key []byte) bool {
	_, ok := r.changes[string(key)]
	return ok
}

// Len returns the number of rows that change.
func (r *Rows) Len() int { return len(r.changes) }

// Size returns the bytes of all keys and values, including those that were replaced.
func (r *Rows) Size() int { return r.size }

// All returns the changes in no order. A nil value deletes the row.
func (r *Rows) All() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for k, v := range r.changes {
			if !yield(k, v) {
				return
			}
		}
	}
}
