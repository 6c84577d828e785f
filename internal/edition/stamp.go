package edition

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"syncagent/internal/record"
)

// Stamp says that the file with a checksum stands for the signed text with a serial.
type Stamp struct {
	Sum    uint64 `json:"sum,string"`
	Serial uint64 `json:"serial"`
}

// StampOf returns the stamp of a file that is signed with this serial.
func StampOf(network record.NetworkID, file []byte, serial uint64) Stamp {
	return Stamp{checksum(network, Of(file), file), serial}
}

// checksum has as many digits as a comment can hold. It covers the network, because a file that was saved from one fleet is new to another.
func checksum(network record.NetworkID, edition uint64, text []byte) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d\n%s", network, edition, content(text)))
	return binary.BigEndian.Uint64(sum[:]) % 1e18
}

// content returns a text without what signing or a checkout may change.
func content(text []byte) []byte {
	return bytes.TrimSpace(bytes.ReplaceAll(Strip(text), []byte("\r\n"), []byte("\n")))
}

// LastApplied returns the stamp of the last file that was applied, or zero. The texts begin with the newest.
func LastApplied(texts ...Text) Stamp {
	for _, t := range texts {
		c := read(t.Body)
		switch {
		case c.own.Serial == t.Serial:
			return c.applied
		case c.number != t.Serial: // a text without checksums, such as a network's first, that continues an edition: it stands for its file
			return StampOf(t.Network, t.Body, t.Serial)
		}
	}
	return Stamp{}
}

// Unchanged reports whether a file is as it was when it was last saved or applied, and returns the serial of the text that it stood for
// then. The texts begin with the one in force. A file that goes back behind the last applied one, as after `git revert`, has changed.
//
// A file that says what is in force is never signed, so no text tells of it. Deployed is the stamp of the last such file, or zero. It
// need not be trustworthy: it can only make a file count as changed.
func Unchanged(file []byte, texts []Text, deployed Stamp) (serial uint64, unchanged bool) {
	serial, unchanged = standsFor(file, texts)
	if !unchanged {
		return 0, false
	}
	isLater := serial < deployed.Serial && deployed.Serial <= texts[0].Serial
	if isLater && deployed != StampOf(texts[0].Network, file, deployed.Serial) {
		return 0, false
	}
	return serial, true
}

// standsFor is Unchanged by the signed texts alone.
func standsFor(file []byte, texts []Text) (serial uint64, unchanged bool) {
	if len(texts) == 0 {
		return 0, false
	}
	c, applied := read(file), LastApplied(texts...)
	for _, t := range texts {
		if t.Serial >= max(applied.Serial, c.serial) && bytes.Equal(content(t.Body), content(file)) {
			return t.Serial, true
		}
	}
	sum := checksum(texts[0].Network, c.number, file)
	for _, s := range []Stamp{c.own, applied} {
		if s.Sum == sum && applied.Serial <= s.Serial && s.Serial <= texts[0].Serial {
			return s.Serial, true
		}
	}
	return 0, false
}

// Standing is how a file in a repository relates to the text in force.
type Standing int

// The standings of a file.
const (
	Edited  Standing = iota // it has changes that were never applied, or goes back behind the last applied file
	Drifted                 // it is as it was last saved or applied, and the text was changed in another way
	Matches                 // it says the same, but is of another edition, so it has not seen what later edits may undo
	Current                 // it says the same
)

// StandingOfSame returns the standing of a file that says the same as the text in force.
func StandingOfSame(file, inForce []byte) Standing {
	if Of(file) == Of(inForce) {
		return Current
	}
	return Matches
}
