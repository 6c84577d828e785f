package policyedit

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
)

// ownDeleteWait is how long a host that runs may need to delete a registration that it has lost.
const ownDeleteWait = 15 * time.Second

// removeLeftovers deletes registrations, once the policy is in force. If the caller may not, it waits for their hosts to do so.
func removeLeftovers(ctx context.Context, env *cli.Env, l policy.Leftovers) error {
	for end := time.Now().Add(ownDeleteWait); ; {
		err := removeOnce(ctx, env, l)
		if err == nil || time.Now().After(end) || !pause.For(ctx, time.Second) {
			return err
		}
	}
}

// repeatPolicy ends the registrations that the last change of the policy has left.
const repeatPolicy = "syncagent acl show | syncagent acl apply -"

const unseenMessage = "the policy is in force, but a removed host may still be in lists: some of its values cannot be read here, and may be registrations"

// unseenError ends a command that has removed a host, and could not read all of its values.
func unseenError(ctx context.Context, env *cli.Env) error {
	where := "a host that may read everything"
	if now, err := env.Policy(ctx, "/"); err == nil {
		where = fullReader(now)
	}
	return api.Errorf("partly", unseenMessage).WithHint("to end them, repeat this command on %s\n`%s` there does the same", where, repeatPolicy)
}

// EndRegistrations is the last step of a deploy, whose plan may be nil. If the policy was in force already, it deletes the registrations
// that an earlier run could not read.
func (plan *Plan) EndRegistrations(ctx context.Context, env *cli.Env) error {
	switch {
	case plan == nil:
		return nil
	case plan.unseen:
		return unseenError(ctx, env)
	case plan.Signed():
		return nil
	}
	base, err := loadWithoutKey(ctx, env)
	if err != nil {
		return err
	}
	found := base.Remaining(ctx)
	Show(env, found.Findings...)
	return removeLeftovers(ctx, env, found.Leftovers)
}

// removeOnce tries to delete each. A value that the successor of a host has written meanwhile stays.
func removeOnce(ctx context.Context, env *cli.Env, l policy.Leftovers) error {
	var staying []string
	var failed error
	for _, path := range slices.Sorted(maps.Keys(l)) {
		r, err := cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: path})
		if err == nil && slices.Contains(l[path], r.GetEntry().GetAuthor()) {
			_, err = cli.Ask(ctx, env, env.Agent().KV.Delete, &apiv1.DeleteRequest{Path: path})
		}
		if err != nil && api.CodeOf(err) != api.CodeNotFound {
			staying, failed = append(staying, "syncagent rm "+shell.Quote(path)), err
		}
	}
	if failed == nil {
		return nil
	}
	return api.Errorf("partly", "the policy is in force, but %s of hosts that have lost their place could not be deleted: %s",
		api.Counted(len(staying), "registration"), api.ErrorOf(failed).Message).
		WithHint("%s", cli.Listed("run this with a key that may write there", staying))
}
