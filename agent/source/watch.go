package source

import (
	"context"
	"fmt"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/sync/mirror"
)

// Watch implements mirror.Source. It calls fn for each change below a prefix, until ctx ends or fn fails. It begins after the state of
// the store that the cursor names, which comes from List. If the agent cannot continue from there, the error is mirror.ErrReset, and
// the mirror lists again.
//
// Two kinds of change have no path. One has Rights set, and says that the policy has changed. The other has only Reached, and says
// that all changes up to a state of the store have been delivered.
func (s Source) Watch(ctx context.Context, prefix, cursor string, fn func(mirror.Change) error) error {
	// Durable delays each event until its write is on disk. Otherwise a power loss could leave a file newer than the store.
	r := &apiv1.WatchRequest{Prefixes: []string{prefix}, Since: cursor, Durable: true}
	reached := func(state uint64) { _ = fn(mirror.Change{Reached: state}) } // a mirror returns no error for this message
	err := s.agent().Watch(ctx, r, func(e *apiv1.Event) error {
		deleted := e.GetType() == apiv1.EventType_EVENT_TYPE_DELETE
		switch {
		case e.GetType() == apiv1.EventType_EVENT_TYPE_RESET:
			return mirror.ErrReset
		case e.GetType() == apiv1.EventType_EVENT_TYPE_POLICY: // the paths that it changes get events of their own
			return fn(mirror.Change{Rights: true})
		case e.GetType() != apiv1.EventType_EVENT_TYPE_PUT && !deleted:
			return nil
		}
		f, err := fileOf(e.GetEntry())
		if err != nil {
			return err
		}
		return fn(mirror.Change{
			File: f, Deleted: deleted, More: e.GetMore(), Complete: f.Version.HLC.Complete(), Expiring: !f.Expires.IsZero(),
			Incoming: e.GetIncoming(),
		})
	}, reached)
	if kv.CodeOf(err) == api.CodeBadCursor {
		return fmt.Errorf("%w: %w", mirror.ErrReset, err)
	}
	return s.markDenial(ctx, prefix, err)
}
