package filemode

import (
	"bytes"
	"errors"
	"io"

	"syncagent/internal/text/lazyregexp"
)

// The parts of keyStart.
const (
	blanks    = `[ \t]{0,32}`
	armor     = `-----BEGIN ([A-Z0-9]{1,16} ){0,2}PRIVATE KEY( BLOCK)?-----` // of PEM, OpenSSH and PGP
	armorText = `[A-Za-z0-9+/]`

	inLines  = `\n(\x{feff}|` + blanks + `)` + armor + `(` + blanks + `\r?\n){1,2}` + blanks + armorText // PGP has an empty line
	inString = armor + `((\\{1,2}r)?\\{1,2}n){1,2}(\\/|` + armorText + `)`                               // as JSON escapes it, once or twice
	ageKey   = `AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]{16}`
)

// keyStart matches the first line of a private key, and the beginning of its data. Code and manuals that only mention that line do
// not match.
var keyStart = lazyregexp.New(inLines + "|" + inString + "|" + ageKey)

// keySpan is more bytes than a match of keyStart has.
const keySpan = 256

// mentionsKey is a plain search that every match of keyStart passes. It is much faster.
func mentionsKey(text []byte) bool {
	return bytes.Contains(text, []byte("PRIVATE KEY")) || bytes.Contains(text, []byte("AGE-SECRET-KEY-"))
}

// HasKey reports whether a value has a private key of PEM, OpenSSH, PGP or age, as it is or in a string of JSON.
func HasKey(value []byte) bool {
	if !mentionsKey(value) {
		return false
	}
	var f KeyFinder
	f.Add(value)
	return f.Found
}

// KeyFinder is HasKey for a value that comes in parts. The zero value is ready.
type KeyFinder struct {
	Found bool
	tail  []byte // the end of the parts so far, where a match may begin
}

// Add takes the next part.
func (f *KeyFinder) Add(part []byte) {
	if f.Found {
		return
	}
	if f.tail == nil {
		f.tail = []byte("\n") // the value begins with a line
	}
	seam := append(f.tail, part[:min(len(part), keySpan)]...) //nolint:gocritic // tail is replaced below
	f.Found = startsKey(seam) || startsKey(part)
	if len(part) < keySpan {
		part = seam
	}
	f.tail = bytes.Clone(part[max(0, len(part)-keySpan):])
}

func startsKey(text []byte) bool { return mentionsKey(text) && keyStart().Match(text) }

// ReadsKey is HasKey for a value that is too large for memory. It stops reading at the first key.
func ReadsKey(value io.Reader) (bool, error) {
	var f KeyFinder
	part := make([]byte, 64<<10)
	for !f.Found {
		n, err := value.Read(part)
		f.Add(part[:n])
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return false, err
		}
	}
	return f.Found, nil
}
