package filemode

import (
	"bytes"
	"regexp"
	"sync"
)

// keyStart matches the first line of a private key in PEM, which OpenSSH uses too, and the first character of the next. Code and
// manuals that only mention that line do not match.
var keyStart = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\n(\x{feff}|[ \t]{0,32})-----BEGIN ([A-Z0-9]{1,16} ){0,2}PRIVATE KEY-----[ \t]{0,32}\r?\n[ \t]{0,32}[A-Za-z0-9+/]`)
})

const (
	keyMark = "PRIVATE KEY-----"
	keySpan = 192 // more bytes than a match of keyStart has
)

// HasKey reports whether a value has a PEM or OpenSSH private key.
func HasKey(value []byte) bool {
	if !bytes.Contains(value, []byte(keyMark)) {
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

// startsKey looks for keyStart. The plain search comes first, since it is much faster.
func startsKey(text []byte) bool {
	return bytes.Contains(text, []byte(keyMark)) && keyStart().Match(text)
}
