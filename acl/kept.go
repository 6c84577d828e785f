package acl

import (
	"slices"
	"strings"

	"syncagent/internal/record"
)

// Keep lines name only the versions that the admin's host knows. Another host may still run an older one, behind a stopped change or
// after a long absence. So a comment says that the values of a revoked or former key were meant to stay:
//
//	# kept 12D3KooW...
//
// It makes no version count. It only lets a file that has such a version wait for its successor: see Policy.Trusts.
const keptMark = "# kept "

// keptKey returns the key of such a comment.
func keptKey(line string) (key record.PublicKey, found bool) {
	word, found := strings.CutPrefix(line, keptMark)
	if !found {
		return key, false
	}
	key, err := parseKey(strings.TrimSpace(word))
	return key, err == nil
}

// Kept reports whether the values of a key were kept when it was revoked or lost its name.
func (f *File) Kept(key record.PublicKey) bool { return f.kept[key] }

// SetKept returns the unsigned text in which Kept holds for exactly these keys.
func SetKept(text []byte, keys []record.PublicKey) []byte {
	lacking := map[record.PublicKey]bool{}
	for _, key := range keys {
		lacking[key] = true
	}
	d := newDocument(text)
	d.lines = slices.DeleteFunc(d.lines, func(line string) bool {
		key, marks := keptKey(line)
		stays := lacking[key]
		delete(lacking, key)
		return marks && !stays
	})
	for _, key := range keys {
		if lacking[key] {
			d.append(keptMark + key.String())
			delete(lacking, key)
		}
	}
	return d.bytes()
}
