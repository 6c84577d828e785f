// Package optional has the interfaces that p2p looks for by type assertions, and that crdtstore implements. Neither package may import
// the other. They extend released interfaces, which cannot gain methods.
//
// A failed assertion is silent, so each real implementation has a line `var _ optional.I = T`. Nothing here runs.
package optional

import (
	"syncagent/crdtstore/record"
)

// GuestList is a record.Rights that knows invited hosts.
type GuestList interface {
	Invited(k record.PublicKey) bool
	Stopped(k record.PublicKey) bool
	Absent() []record.PublicKey // the last to go comes first
}

// Inviter is a record.Rights that knows whether it has a permanent invitation.
type Inviter interface {
	InvitesPermanently() bool
}

// MemberCounter is a record.Rights that counts its members without copying them.
type MemberCounter interface {
	MemberCount() int
}

// HolderFinder is a p2p.Replica that knows whom else to ask.
type HolderFinder interface {
	EntryHolders(connected func(record.PublicKey) bool) record.Holders
	ChunkHolders(connected func(record.PublicKey) bool) record.Holders
}
