package chunks

import (
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// Upload is a value that is ready for a write. The chunks of a large one are durable, and stay until Close.
type Upload struct {
	Path  string
	Value []byte             // if it is small
	List  record.ChunkList   // if it is large
	Pins  []Ref              // of the chunks in List
	Key   filemode.KeyFinder // has seen the value
	store *Store
}

// NewUpload returns the empty value of a path.
func (s *Store) NewUpload(path string) *Upload { return &Upload{Path: path, store: s} }

// Add pins the next chunk of the value.
func (u *Upload) Add(ref Ref) {
	u.store.Pin([]Ref{ref})
	u.Pins, u.List.Chunks = append(u.Pins, ref), append(u.List.Chunks, ref.ID)
}

// Size is the length of the value in bytes.
func (u *Upload) Size() int64 { return max(int64(u.List.Size), int64(len(u.Value))) }

// Close releases the chunks, except those that a write has taken.
func (u *Upload) Close() {
	u.store.Unpin(u.Pins)
	u.Pins = nil
}
