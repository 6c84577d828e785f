package signing

import (
	"cmp"
	"context"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/unary"
)

// EraseWait is how long hosts have to confirm an erasure without --timeout.
const EraseWait = 2 * time.Minute

// PublishOrders signs orders to erase the items, and hands them to the agent. It reports whether the agent has accepted any.
func (a *Admin) PublishOrders(ctx context.Context, env *cli.Env, at record.HLC, items []erasure.Item) (published bool, err error) {
	for _, order := range erasure.Sign(a.ID, a.Key, at, items) {
		// The agent answers between two rewrites of its store, which an earlier order may have caused.
		_, err := unary.Call(ctx, cmp.Or(env.Timeout, EraseWait), env.Agent().Erasures.Publish, &apiv1.PublishOrderRequest{Write: order.Append(nil)})
		if err != nil {
			return published, err
		}
		published = true
		env.IfInterrupted("the erasure has begun, and continues", "repeat the command to complete and confirm it")
	}
	return published, nil
}
