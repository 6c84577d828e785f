package record

import (
	"io"

	"syncagent/internal/record/wire"
)

// ReadChunk reads the next chunk of a value: ChunkSize bytes, fewer only at its end, none after it. An error of r is
// never taken for the end, so a value that breaks off is not a shorter one.
func ReadChunk(r io.Reader) ([]byte, error) { return wire.ReadChunk(r) }
