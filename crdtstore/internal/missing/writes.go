package missing

import (
	"encoding/binary"
	"fmt"
	"iter"
	"maps"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// Write is a write of which something is missing. Nothing of it is shown (G5).
type Write struct {
	ID       record.ID
	HLC      record.HLC
	Arrived  int64        // agent time at which its block came, Unix milliseconds
	Paths    []record.Tag // of its slots
	WaitsFor int          // number of a slot that it waited for when it was last looked at; not stored
}

// Path returns the path whose change may end the wait.
func (w *Write) Path() record.Tag { return w.Paths[w.WaitsFor] }

// Version returns that of a slot of the write.
func (w *Write) Version(slot int) record.Version {
	return record.Version{HLC: w.HLC, Write: w.ID, Index: uint16(slot)}
}

// Encode returns the value of the row of a write.
func (w *Write) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(w.HLC))
	b = binary.BigEndian.AppendUint64(b, uint64(w.Arrived))
	for _, p := range w.Paths {
		b = append(b, p[:]...)
	}
	return b
}

// DecodeWrite reads such a row.
func DecodeWrite(id record.ID, b []byte) (*Write, error) {
	if len(b) < 32 || len(b)%16 != 0 {
		return nil, fmt.Errorf("%w: row of an unready write", disk.ErrCorrupt)
	}
	w := &Write{ID: id, HLC: record.HLC(binary.BigEndian.Uint64(b)), Arrived: int64(binary.BigEndian.Uint64(b[8:]))}
	for b = b[16:]; len(b) > 0; b = b[16:] {
		w.Paths = append(w.Paths, record.Tag(b[:16]))
	}
	return w, nil
}

// Writes lists the writes that wait, by ID and by the path at which each does. Of the paths that change, the writes that wait
// there are looked at: a path may have slots of thousands of writes, and each of those may have a thousand paths.
type Writes struct {
	byID   map[record.ID]*Write
	byPath map[record.Tag]map[record.ID]*Write
}

// NewWrites returns an empty list.
func NewWrites() *Writes {
	return &Writes{byID: make(map[record.ID]*Write), byPath: make(map[record.Tag]map[record.ID]*Write)}
}

// Len is how many writes wait.
func (l *Writes) Len() int { return len(l.byID) }

// Get returns a write that waits, or nil.
func (l *Writes) Get(id record.ID) *Write { return l.byID[id] }

// All returns all writes, in no order.
func (l *Writes) All() iter.Seq[*Write] { return maps.Values(l.byID) }

// At returns those that wait at a path, in no order.
func (l *Writes) At(path record.Tag) iter.Seq[*Write] { return maps.Values(l.byPath[path]) }

// Add adds a write.
func (l *Writes) Add(w *Write) {
	l.byID[w.ID] = w
	at := l.byPath[w.Path()]
	if at == nil {
		at = make(map[record.ID]*Write)
		l.byPath[w.Path()] = at
	}
	at[w.ID] = w
}

// Remove removes a write.
func (l *Writes) Remove(w *Write) {
	delete(l.byID, w.ID)
	at := l.byPath[w.Path()]
	delete(at, w.ID)
	if len(at) == 0 {
		delete(l.byPath, w.Path())
	}
}

// WaitFor makes a write wait for its slot i.
func (l *Writes) WaitFor(w *Write, i int) {
	l.Remove(w)
	w.WaitsFor = i
	l.Add(w)
}
