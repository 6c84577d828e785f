package progress

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// Definition tells mirrors apart by their commands, their template and their waves. Zero means unknown, as for a service that has not reached its agent yet.
//
// It has two checksums: of these texts as they are, and with the host's own name masked. Either may match, because a name can occur by
// chance: the host nginx has the same definition as web1 if both run `nginx -s reload`.
//
// A command may hold a secret, and other hosts get the definition. So each checksum has only 24 bits, too few to confirm a guess among
// many, and both are the same unless the name occurs. Two definitions that are equal by accident count as one role.
type Definition uint64

const (
	literalHalf Definition = 0xffffffff << 32
	maskedHalf  Definition = 0xffffffff
)

// DefinitionOf returns the definition of some texts, given the same texts with the host's name masked.
func DefinitionOf(literal, masked []string) Definition {
	return checksum(nil, literal...)<<32 | checksum(nil, masked...)
}

// checksum is never zero.
func checksum(key []byte, texts ...string) Definition {
	sum := hmac.New(sha256.New, key)
	fmt.Fprintf(sum, "%q", texts)
	return 1<<24 | Definition(binary.BigEndian.Uint32(sum.Sum(nil))>>8)
}

// Known reports whether the host has said what its definition is.
func (d Definition) Known() bool { return d != 0 }

// Same reports whether two definitions are known to be equal.
func (d Definition) Same(other Definition) bool {
	return d.Known() && (d&literalHalf == other&literalHalf || d&maskedHalf == other&maskedHalf)
}

// Differs reports whether two definitions are known to differ.
func (d Definition) Differs(other Definition) bool {
	return d.Known() && other.Known() && !d.Same(other)
}

// Masked returns the part of a definition that does not depend on the name of its host.
func (d Definition) Masked() uint32 { return uint32(d & maskedHalf) }

// Blinded returns a definition that can be compared with others that were blinded with the same key, and with no guess.
func (d Definition) Blinded(key []byte) Definition {
	if !d.Known() {
		return 0
	}
	return checksum(key, fmt.Sprint(d&literalHalf))<<32 | checksum(key, fmt.Sprint(d&maskedHalf))
}

// Census counts how many hosts have each definition.
type Census map[Definition]int // by half

// Add counts one host with the definitions of its mirrors.
func (c Census) Add(definitions ...Definition) {
	halves := map[Definition]bool{}
	for _, d := range definitions {
		if d.Known() {
			halves[d&literalHalf] = true
			halves[d&maskedHalf] = true
		}
	}
	for half := range halves {
		c[half]++
	}
}

// Shared reports whether several hosts have a definition. All hosts whose definition is not shared count as one role. Otherwise hosts
// whose commands contain their address, for example, would take every change one by one.
func (c Census) Shared(d Definition) bool { return c[d&literalHalf] > 1 || c[d&maskedHalf] > 1 }
