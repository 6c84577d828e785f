package wire

import (
	"bytes"
	"testing"
)

// Callers keep chunks, so a chunk must neither hold on to a large buffer nor share its memory with a later one.
func TestChunkHasItsOwnMemoryAndLittleMore(t *testing.T) {
	sizes := []int{0, 100, ChunkSize - 1, ChunkSize, ChunkSize, 100}
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, sizes[i]) }
	var chunks [][]byte
	for i := range sizes {
		chunk, err := ReadChunk(bytes.NewReader(value(i)))
		if err != nil {
			t.Fatal(err)
		}
		chunks = append(chunks, chunk)
	}
	for i, chunk := range chunks {
		if !bytes.Equal(chunk, value(i)) {
			t.Errorf("chunk %d has changed", i)
		}
		if cap(chunk) > 2*sizes[i] {
			t.Errorf("a chunk of %d bytes takes %d", sizes[i], cap(chunk))
		}
	}
}
