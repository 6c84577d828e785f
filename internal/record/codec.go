package record

import (
	"encoding/binary"
	"errors"
	"fmt"

	"syncagent/internal/record/wire"
)

var be = binary.BigEndian

// ErrFormat is wrapped by every error of a parser: the bytes are not a valid value of the format.
var ErrFormat = errors.New("invalid format")

func formatError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
}

func newReader(b []byte) wire.Reader { return wire.NewReader(b, ErrFormat) }

func id32(b []byte) (v [32]byte) { copy(v[:], b); return v }
