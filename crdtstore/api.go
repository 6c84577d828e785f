package crdtstore

import (
	"errors"
	"time"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/clock"
	"syncagent/crdtstore/internal/compact"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// Errors that callers tell apart. They come wrapped, with what and where.
var (
	ErrNotFound     = apply.ErrNotFound
	ErrDenied       = apply.ErrDenied
	ErrNoPolicy     = apply.ErrNoPolicy
	ErrPolicy       = apply.ErrPolicy // a policy text was refused
	ErrPrecondition = apply.ErrPrecondition
	ErrSignAgain    = apply.ErrSignAgain // beside ErrPrecondition: only the time of a relayed write is at fault
	ErrTooLarge     = apply.ErrTooLarge
	ErrClock        = apply.ErrClock
	ErrFormat       = apply.ErrFormat // the policy asks for a newer format
	ErrClosed       = apply.ErrClosed
	ErrDiskFull     = disk.ErrFull
	ErrLocked       = disk.ErrLocked
	ErrCorrupt      = disk.ErrCorrupt
	ErrVersion      = schema.ErrVersion
	ErrNetwork      = schema.ErrNetwork
	ErrHistoryStays = compact.ErrStays // the own chains cannot be replaced now
	ErrBadCursor    = errors.New("bad cursor")
)

type (
	// Op is one change of a write.
	Op = apply.Op
	// Upload is a value that is ready for a write.
	Upload = chunks.Upload
	// Stats is a reading of the store's counters.
	Stats = apply.Stats
	// History is the space that this agent's own writes take on every host.
	History = compact.History
	// Clock is where a store gets the time from.
	Clock = clock.Source
	// ClockReset is the result of a reset of agent time.
	ClockReset = apply.ClockReset
)

const (
	// NoMode in Op.Mode stands for no permission bits: a mirror uses its default.
	NoMode = apply.NoMode
	// AnyIndex stands for "any index" in Op.IfVersion.
	AnyIndex = record.AnyIndex
)

// Item is one path as this agent shows it.
type Item struct {
	Path    string
	Version record.Version
	Author  record.PublicKey
	Mode    uint16
	Expires time.Time // zero: never
	Size    int64     // bytes
	Entry   record.ID
	Deleted bool   // only in events and history
	Awaited bool   // only in history, with Size -1: the value has not arrived yet, and is being fetched
	Erased  bool   // only in history, with Size -1: an admin has erased the value
	Value   []byte // nil unless asked for, and for a large value
	// Chunks are those of a large value, whether or not values were asked for. Store.Content reads it.
	Chunks []record.ID
	// Damaged is set in lists, events and histories for a value that is damaged here and has not been fetched again. Size, Mode and
	// Expires are unknown. It looks like a large value, so no caller takes it for an empty one, and Store.Content fails with ErrCorrupt.
	Damaged bool
	// Partial is set for a large value of which a chunk is known to be lost here. Store.Content fails when it gets there.
	Partial bool
	// Registration is set for a value that its author keeps about itself: see record.Entry.IsRegistration.
	Registration bool
	// Recognised is set for a value that is private only because it has a key: see filemode.Decision.
	Recognised bool
	// Reload is set for a value that was put with Op.Reload.
	Reload bool
	// Repeats is for callers that keep files of what rollouts change, see package rollout: files of hosts that took the rollout
	// have this value already. The store never sets it.
	Repeats bool
	// Renewed is for the same callers: when the value was last renewed, if Version is that of its first write. The store sets it
	// only in Snapshot.Changed.
	Renewed time.Time
}

// EventType is the type of a watch event.
type EventType uint8

// The types of watch events.
const (
	EventPut    EventType = iota + 1 // Item is shown now
	EventDelete                      // the path is gone: deleted, expired, or no longer readable or allowed
	EventSynced                      // the present state is complete
	EventReset                       // the cursor cannot be used: forget what you have, the present state follows
	EventPolicy                      // a policy came into force
)

// Event is one message of a watch.
type Event struct {
	Type   EventType
	Cursor string // resume after this event with it; opaque
	More   bool   // further events of the same write follow; act when it is false
	Item   Item
}
