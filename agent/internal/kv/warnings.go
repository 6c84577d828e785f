package kv

import (
	"context"
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

// Warnings is what the author of a write must be told, although the write succeeds.
type Warnings struct {
	ModeUnknown []string // puts that keep the mode of their path, which this agent cannot know
	NoReader    []string // puts that no host may read
	NotSynced   bool     // this agent is new, and has not finished its first sync
}

// Warnings returns those for ops. Call it before the write, which replaces the versions that they are about.
func (s *Service) Warnings(ctx context.Context, ops []crdtstore.Op) Warnings {
	w := Warnings{NotSynced: s.Store.Unsynced()}
	var keepMode []string
	p, c := s.Store.Policy(), access.CallerOf(ctx)
	if p == nil {
		return w
	}
	for i := range ops {
		op := &ops[i]
		if op.Delete {
			continue
		}
		readable := p.MayReadPath(s.Self, op.Path)
		if !readable && !hasReader(p, op.Path) {
			w.NoReader = append(w.NoReader, op.Path)
		}
		switch keeps := op.Mode == 0 || op.Narrow; {
		case keeps && c.MayRead(p, op.Path):
			keepMode = append(keepMode, op.Path)
		case keeps && !readable: // whether there is an older version is hidden from this caller
			w.ModeUnknown = append(w.ModeUnknown, op.Path)
		}
	}
	unknown, _ := s.Store.UnknownModes(keepMode) // the write reads the same rows, and reports the error
	w.ModeUnknown = append(w.ModeUnknown, unknown...)
	return w
}

func hasReader(p *acl.Policy, path string) bool {
	return slices.ContainsFunc(p.Members(), func(host record.PublicKey) bool { return p.MayReadPath(host, path) })
}

// Response returns the answer to a write of some paths that got the version v.
func (w Warnings) Response(v record.Version, paths int) *apiv1.WriteResponse {
	return &apiv1.WriteResponse{
		Version: v.WriteString(), Hlc: v.HLC.String(), Paths: int64(paths), ModeUnknown: w.ModeUnknown, NoReader: w.NoReader,
		NotSynced: w.NotSynced,
	}
}
