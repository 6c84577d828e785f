package mend

import (
	"bytes"
	"iter"
)

// startingWith returns what follows from each place in the pieces at which a marker stands, to the end of the piece.
func startingWith(marker []byte, pieces ...[]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, rest := range pieces {
			for at := bytes.Index(rest, marker); at >= 0; at = bytes.Index(rest, marker) {
				if !yield(rest[at:]) {
					return
				}
				rest = rest[at+1:]
			}
		}
	}
}
