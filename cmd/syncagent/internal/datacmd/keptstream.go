package datacmd

import (
	"bytes"
	"io"
)

// maxKeptStream is how much of a stream an import keeps in order to read it twice. It stays in memory, because it may have secrets.
const maxKeptStream = 256 << 20

// keptStream is a stream that can be read again from its beginning, after keep has succeeded.
type keptStream struct {
	kept []byte
	rest io.Reader
}

// keep reads ahead, and reports whether that has reached the end.
func (s *keptStream) keep() bool {
	var err error
	s.kept, err = io.ReadAll(io.LimitReader(s.rest, maxKeptStream+1))
	whole := err == nil && len(s.kept) <= maxKeptStream
	if whole {
		s.rest = nil
	}
	return whole
}

// reader returns the stream. It must not be called after keep has failed.
func (s *keptStream) reader() io.Reader {
	if s.rest == nil {
		return bytes.NewReader(s.kept)
	}
	return s.rest
}
