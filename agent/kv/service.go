// Package kv reads and writes the values of one store for a caller of the API.
//
// Service has a method for each call of the service KV, and the steps from which package server builds the same calls in plain
// HTTP. Direct makes the calls inside the agent, without a caller.
//
// A caller reads and writes only what both it and this agent may. Each read uses one snapshot. Large values pass through in
// pieces, and are never whole in memory.
//
// Writes block until the store has synced them. Lists, watches and downloads block while their receiver does, and end with their
// context or when the agent stops.
package kv

import (
	"context"
	"log/slog"
	"time"

	"syncagent/agent/index"
	"syncagent/internal/record"
)

// RawPrefix starts the URLs of values in plain HTTP. Errors about large values point to it.
const RawPrefix = "/v1/kv"

// Options are the dependencies of a Service.
type Options struct {
	Store   Store
	Self    record.PublicKey // this agent
	Network record.NetworkID
	Indexes *index.Set
	Now     func() time.Time // agent time
	Log     *slog.Logger     // gets the writes that the agent signs for names in certificates
	// Files says that the callers are mirrors and templates. They follow what the agent shows and ask Known about the rest, so a value
	// that has not arrived is not found, and their writes are crdtstore.Op.Mirrored.
	Files bool

	// LimitRead sets the deadline for the next message of an upload. The service calls received when that has arrived.
	LimitRead func(ctx context.Context) (received func(bytes int))
}

// Service implements the calls of the service KV that need only this host. It checks the rights of the caller in the context. The
// store signs writes as this agent, and checks the agent's own rights. It is safe for concurrent use.
type Service struct {
	Options
	stop context.Context //nolint:containedctx // ends all streams when the agent stops; it is no request's context

	direct bool // the caller is the agent itself, so only the store checks rights: see Direct
}

// New returns a service whose streams end when stop does.
func New(stop context.Context, o Options) *Service { return &Service{Options: o, stop: stop} }
