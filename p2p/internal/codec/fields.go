package codec

import (
	"encoding/binary"
	"strings"
	"unicode"

	"syncagent/internal/record"
	"syncagent/internal/record/wire"
)

var be = binary.BigEndian

func newReader(b []byte) wire.Reader { return wire.NewReader(b, ErrInvalid) }

// readAll reads items to the end of what r has left, and fails if there are more than most. What it returns without an error is not nil.
func readAll[T any](r wire.Reader, most int, one func(*wire.Reader) T) ([]T, error) {
	all := []T{}
	for len(r.Left) > 0 && r.Err == nil {
		if len(all) == most {
			r.Fail("more than %d items", most)
		}
		all = append(all, one(&r))
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	return all, nil
}

func versionFrom(r *wire.Reader) record.Version {
	b := r.Bytes(record.VersionSize)
	v, err := record.VersionFrom(b)
	if err != nil {
		r.Fail("version: %w", err)
	}
	return v
}

func appendBlob(b, v []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func appendFlag(b []byte, is bool) []byte {
	if is {
		return append(b, 1)
	}
	return append(b, 0)
}

func flagFrom(r *wire.Reader) bool {
	b := r.U8()
	if b > 1 {
		r.Fail("unknown flags %#x", b)
	}
	return b == 1
}

// Printable reports whether s can be written to logs and terminals as it is.
func Printable(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// Visible replaces the characters of a peer's text that must not reach logs and terminals.
func Visible(b []byte) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(string(b), "?"))
}

// encodeList joins hashes or keys, and cuts the list after most.
func encodeList[T ~[32]byte](all []T, most int) []byte {
	b := make([]byte, 0, 32*len(all))
	for _, one := range all[:min(len(all), most)] {
		b = append(b, one[:]...)
	}
	return b
}

func parseList[T ~[32]byte](b []byte, most int) ([]T, error) {
	return readAll(newReader(b), most, func(r *wire.Reader) T { return T(r.Array()) })
}
