package source

import (
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/kv"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// Source gives mirrors and templates the values of an agent, and takes their edits: it is the only mirror.Source, mirror.Sink and
// template.Store. The agent's own mirrors and mirrors in other processes differ only in the transport of its calls.
//
// Make one with InAgent, or as Source{Client: c} in another process. Pass it by value.
//
// Other programs know this type as mirrors.Source, so each exported field and method is a promise to them. What only the agent needs
// is therefore a function of this package, and not a method.
type Source struct {
	// Client reaches the agent from another process. It is nil inside the agent.
	Client *client.Client
	// Prefix is the part of the store that a template reads through Client. Empty means the whole store.
	Prefix string

	// direct calls the store without HTTP. It is set inside the agent, in place of Client.
	direct *kv.Direct
	// mayRead reports whether the policy lets this host read a path, see WithRights. It is nil outside the agent.
	mayRead func(path string) bool
	// name returns the name of this host in the policy, see WithName. It is nil outside the agent.
	name func() string
	// failover wraps a Client that has several agents, see WithFailover. It is nil if Client is used as it is.
	failover *failover
	// log gets the agent's warnings about a write. If it is nil, they are dropped.
	log *slog.Logger
	// hasText reports whether the template that uses this Source has been rendered from values before. Nil means that it has not.
	// Such a template must still run after the host has lost the permission to read Prefix, see Source.cursor.
	hasText func() bool
}

// Mirrors and templates find these methods by type assertions, which would fail silently.
var (
	_ mirror.Sink       = Source{}
	_ mirror.ModeKeeper = Source{}
	_ mirror.Renewer    = Source{}
	_ mirror.Receiver   = Source{}
	_ template.Awaiter  = Source{}
	_ template.Namer    = Source{}
)

// InAgent returns the Source for the agent's own mirrors and templates, which calls the store without HTTP.
func InAgent(store kv.Store) Source { return Source{direct: kv.NewDirect(store)} }

// WithLog returns a copy of s that logs the agent's warnings about its writes.
func WithLog(s Source, log *slog.Logger) Source {
	s.log = log
	return s
}

// agent returns the transport that carries the calls of s to the agent.
func (s Source) agent() transport {
	if s.direct != nil {
		return s.direct
	}
	if s.failover != nil {
		return s.failover
	}
	return overHTTP{s.Client}
}

// fileOf converts an entry of the API, which describes the value at one path, to the type that mirrors use.
// The entry of a path that a policy change has removed has no version.
func fileOf(e *apiv1.Entry) (f mirror.File, err error) {
	f = mirror.File{Path: e.GetPath(), Mode: uint16(e.GetMode() & record.MaxMode), Size: e.GetSize(), Repeats: e.GetRepeats()}
	f.Expires, f.Renewed, f.Recognised = timeOf(e.GetExpires()), e.GetRenewed() != nil, e.GetRecognised()
	f.Reload = e.GetReload()
	if e.GetVersion() == "" {
		return f, nil
	}
	f.Version, _, err = record.ParseVersion(e.GetVersion())
	if err != nil {
		return f, fmt.Errorf("path %s: %w", e.GetPath(), err)
	}
	return f, nil
}

// timeOf converts a time of the API. It returns the zero time for a field that is absent.
func timeOf(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}
