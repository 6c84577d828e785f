package rollout

import (
	"context"
	"errors"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/internal/record"
)

// Two hosts can begin a rollout of one prefix before either has received the other's write. The later write wins at all paths that both
// have, so its rollout runs. The other driver must then write nothing more, or it would overwrite the winner's values:
//
//  1. Begin requires that the agent has no running rollout. So a host that has stored one rollout begins no rival any more.
//  2. Before a step, the driver waits until the hosts have stored its rollout, and none shows a later write (Steps.hosts).
//  3. It then checks that the rollout is still its own (Steps.giveWay).
//
// The winner deletes the new values that only the loser had, since no host would ever be done with them.

// giveWay returns an error if another rollout goes before this one. If the rollouts of two prefixes have begun together and change the same
// path, the earlier one runs.
func (d *Steps) giveWay(ctx context.Context, s *Status) error {
	if err := d.heartbeat(ctx, s); err != nil || len(s.Hosts) > 0 {
		return err
	}
	isEarlier := func(other *Status) bool { return other.Prefix != s.Prefix && other.plan < s.plan }
	err := checkOthers(ctx, d.Client, s.paths(), isEarlier)
	if api.CodeOf(err) == api.CodePrecondition {
		return failure("%s", api.ErrorOf(err).Message)
	}
	return err
}

// ownValues returns how many values the rollout has below record.RolloutDir.
func (s *Status) ownValues() int64 {
	count := int64(len([]string{planName, reachedName, driverName}))
	for _, c := range s.Changes {
		if !c.Remove {
			count++
		}
	}
	return count
}

// deleteLeftovers deletes the new values of a rollout that has lost against this one. The error is ErrOther if this one has lost.
func (s *Status) deleteLeftovers(ctx context.Context, c *client.Client) error {
	own := map[string]bool{}
	for _, change := range s.Changes {
		own[FilePath(s.Prefix, change.Path)] = !change.Remove
	}
	var ops []client.Op
	wins := false
	for e, err := range c.List(ctx, record.RolloutDir(s.Prefix)) {
		switch {
		case err != nil:
			return err
		case e.Path == PlanPath(s.Prefix):
			wins = s.hasPlan(e.Version)
		case strings.HasPrefix(e.Path, FilePath(s.Prefix, "")) && !own[e.Path] && len(ops) < record.MaxSlots:
			ops = append(ops, client.Delete(e.Path, client.IfVersion(e.Version)))
		}
	}
	if !wins {
		return ErrOther
	}
	if len(ops) == 0 {
		return nil
	}
	_, err := c.Batch(ctx, ops...)
	if errors.Is(err, client.ErrPrecondition) { // the next look shows who has written there
		return nil
	}
	return err
}
