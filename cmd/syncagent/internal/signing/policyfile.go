package signing

import (
	"regexp"

	"syncagent/acl"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
)

// IDNewMark ends the line that `id new` prints. By it, `acl admit` knows that the key need not be a host's.
const IDNewMark = "# from id new"

// MaxPolicyFile bounds a policy text with its signatures, in bytes.
const MaxPolicyFile = acl.MaxText + 64<<10

// lineOfPolicy matches an identity, a group or a rule.
var lineOfPolicy = regexp.MustCompile(`(?m)^\s*(syncagent-policy|identity|group)\s|^\s*\S+\s+(["\x60]?/|peer\b)`)

// ReadPolicy reads a policy file that somebody wrote, or standard input for the name -.
func ReadPolicy(env *cli.Env, name string) ([]byte, error) {
	text, err := env.ReadLines("policy", name, MaxPolicyFile, lineOfPolicy)
	if err != nil {
		return nil, err
	}
	return text, policy.Invalid(name, acl.CheckWords(text))
}
