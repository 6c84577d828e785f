package policyedit

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

// CheckedPolicy reads and checks the policy file that words name, or else the policy in force.
func CheckedPolicy(ctx context.Context, env *cli.Env, words []string) (name string, file *acl.File, err error) {
	if len(words) > 0 {
		text, err := signing.ReadPolicy(env, words[0])
		if err != nil {
			return "", nil, err
		}
		file, err = checkFile(ctx, env, words[0], text)
		return words[0], file, err
	}
	now, err := env.Policy(ctx)
	if err != nil {
		return "", nil, err
	}
	name = "policy in force"
	file, err = policy.CheckDraft(ctx, agent{env}, name, now.Text)
	if bad := api.ErrorOf(err); bad != nil && bad.Code == api.CodeBadPolicy {
		bad.Err = cli.ErrPolicyInForce
		err = bad
	}
	return name, file, err
}

// checkFile checks a text as apply would. Without an agent of its network, the tests know only the hosts that the text names.
func checkFile(ctx context.Context, env *cli.Env, name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil || len(file.Invitations()) == 0 || len(file.Tests)+len(file.Undefined()) == 0 {
		return policy.Check(name, text)
	}
	now, err := env.Policy(ctx)
	if err == nil && slices.ContainsFunc(file.Invitations(), func(i acl.Invitation) bool { return now.File.HasKey(i.Key) }) {
		file, err = policy.CheckWithInvited(ctx, agent{env}, now, name, text)
		if err == nil || api.CodeOf(err) == api.CodeBadPolicy {
			return file, err
		}
	}
	why := "the agent has none of its invitations"
	if err != nil {
		why = cli.Classify(ctx, err).Message
	}
	env.Note("%s is tested without invited hosts: %s", name, why)
	return policy.Check(name, text)
}
