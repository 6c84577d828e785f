package server

import (
	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/fleet"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore"
)

// Names of earlier releases, for programs that import this package.

type (
	// Store is the part of a crdtstore.Store that the API uses.
	Store = kv.Store
	// Snapshot is the part of a crdtstore.Snapshot that the API uses.
	Snapshot = kv.Snapshot
	// Direct makes calls of the service KV inside the agent.
	Direct = kv.Direct
	// Peers is the part of a p2p.Node that the API uses.
	Peers = fleet.Peers
	// Mirrors are the mirrors of the configuration.
	Mirrors = fleet.Mirrors
	// MirrorProgress is how far all mirrors of this host are with one path.
	MirrorProgress = fleet.MirrorProgress
)

// MirrorPaused is the state of a mirror that the configuration keeps from running.
const MirrorPaused = fleet.MirrorPaused

// NewDirect returns a Direct for a store.
func NewDirect(s Store) *Direct { return kv.NewDirect(s) }

// EntryOf returns the message for an item. The policy names its author; it may be nil.
func EntryOf(i *crdtstore.Item, p *acl.Policy) *apiv1.Entry { return kv.EntryOf(i, p) }

// ErrorOf is api.ErrorOf that also knows the errors of the store.
func ErrorOf(err error) *api.Error { return kv.ErrorOf(err) }

// PeerName returns the name under which a peer is shown.
func PeerName(p *apiv1.Peer) string { return fleet.PeerName(p) }

// HowToAdmit returns the command that admits a waiting host, as a hint.
func HowToAdmit(name, peerID string) string { return fleet.HowToAdmit(name, peerID) }
