package kv

import (
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Warnings is what the author of a write must be told, although the write succeeds.
type Warnings struct {
	NoReader  []string // puts that no host may read
	NotSynced bool     // this agent is new, and has not finished its first sync
}

// Warnings returns those for ops. Call it before the write, during which the first sync may end.
func (s *Service) Warnings(ops []crdtstore.Op) Warnings {
	w := Warnings{NotSynced: s.Store.Unsynced()}
	p := s.Store.Policy()
	if p == nil {
		return w
	}
	for i := range ops {
		op := &ops[i]
		if !op.Delete && !p.MayReadPath(s.Self, op.Path) && !hasReader(p, op.Path) {
			w.NoReader = append(w.NoReader, op.Path)
		}
	}
	return w
}

func hasReader(p *acl.Policy, path string) bool {
	return slices.ContainsFunc(p.Members(), func(host record.PublicKey) bool { return p.MayReadPath(host, path) })
}

// Response returns the answer to a write of some paths that got the version v.
func (w Warnings) Response(v record.Version, paths int) *apiv1.WriteResponse {
	return &apiv1.WriteResponse{
		Version: v.WriteString(), Hlc: v.HLC.String(), Paths: int64(paths), NoReader: w.NoReader, NotSynced: w.NotSynced,
	}
}
