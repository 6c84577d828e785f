package crdtstore

import "syncagent/internal/optional"

// Callers find these methods by type assertions, which would fail silently.
var (
	_ optional.HolderFinder  = (*Store)(nil)
	_ optional.GuestList     = rights{}
	_ optional.Inviter       = rights{}
	_ optional.MemberCounter = rights{}
)
