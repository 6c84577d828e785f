package policyedit

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// ChoosePolicy returns the text with a serial or the beginning of a hash; without an argument the one in force.
func ChoosePolicy(ctx context.Context, env *cli.Env, words []string) (*apiv1.PolicyText, error) {
	r, err := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{})
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(r.GetTexts(), func(t *apiv1.PolicyText) bool {
		if len(words) == 0 {
			return !t.GetInForce()
		}
		return fmt.Sprint(t.GetSerial()) != words[0] && (len(words[0]) < 12 || !strings.HasPrefix(t.GetHash(), words[0]))
	})
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(words) == 0:
		return nil, policy.Missing()
	case len(found) > 1:
		return nil, cli.Usagef("%d policies have serial %s", len(found), words[0]).WithHint("use the hash of one of them, from `syncagent acl log`")
	}
	return nil, api.Errorf(api.CodeNotFound, "no policy %s", words[0]).WithHint("`syncagent acl log` lists them")
}
