// Package restartlock decides which host may restart an application that several hosts run together (G17). It does no I/O.
//
// Each host keeps one value in the store, see Path. It repeats one round:
//
//  1. Read its own store: its own value, and those of the other hosts.
//  2. Ask each of these hosts which versions it shows, in one state of its store, at the asker's path and at its own.
//  3. Call Decide, and write the result.
//
// A host takes the lock when it has written Asks, and every other host has answered that it shows this write and still has the idle
// value that the asker has read. Such a host can only ask later, and then reads the first one's value. So two hosts exclude each other
// as soon as one of them knows the other. No clock is involved, and nothing expires: a silent host may be restarting.
package restartlock

import (
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// Phase is how far a host is with the lock.
type Phase uint8

// The phases.
const (
	Idle Phase = iota
	Asks
	Holds
)

var phaseWords = []string{Idle: "idle", Asks: "asks", Holds: "holds"}

const forcedSuffix = " forced"

// Value is what a host says of itself in the store.
type Value struct {
	Phase Phase
	// Forced says that a command has run without the lock, and has yet to succeed. The application may be down, so the host blocks others.
	Forced bool
}

// String returns the value as it is stored.
func (v Value) String() string {
	if v.Forced {
		return phaseWords[v.Phase] + forcedSuffix
	}
	return phaseWords[v.Phase]
}

// Parse is the reverse of String. A text that this release does not know counts as Holds.
func Parse(text string) Value {
	word, forced := strings.CutSuffix(text, forcedSuffix)
	phase := slices.Index(phaseWords, word)
	if phase < 0 {
		return Value{Phase: Holds}
	}
	return Value{Phase: Phase(phase), Forced: forced}
}

// HostPrefix returns the prefix of all values that count for a host. The prefix of the lock must be clean.
func HostPrefix(prefix, host string) string { return prefix + "/" + host }

// Path returns where a host keeps its value.
func Path(prefix, host string) string { return HostPrefix(prefix, host) + "/lock" }

// Rules returns the lines of a policy that let a host or a group take part.
func Rules(who, prefix string) (read, write string) {
	return who + " " + prefix + " read", who + " " + HostPrefix(prefix, selfpath.Word) + " write"
}

// Policy is the part of an acl.Policy that Lacks needs.
type Policy interface {
	Alias(host record.PublicKey) string
	MayReadPath(host record.PublicKey, path string) bool
	MayWritePath(host record.PublicKey, path string) bool
}

// Lacks reports whether a host cannot take part, because the policy does not give it a name and the rights of Rules.
func Lacks(p Policy, host record.PublicKey, prefix string) bool {
	name := p.Alias(host)
	return !selfpath.IsName(name) || !p.MayReadPath(host, prefix) || !p.MayWritePath(host, Path(prefix, name))
}
