package signing

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/inforce"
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
	return text, BadPolicy(name, acl.CheckWords(text))
}

// CheckPolicy parses a file that the user has named, and runs its tests. It needs no agent. The error lists all mistakes, one a line.
func CheckPolicy(name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, BadPolicy(name, err)
	}
	return file, PolicyFaults(name, file, inforce.FailedTests(file))
}

// PolicyFaults returns an error for the failed tests of a text, and for names that no new text may have.
func PolicyFaults(name string, file *acl.File, failedTests []string) error {
	var faults []error
	for _, id := range file.Identities {
		if err := acl.CheckAlias(id.Alias); err != nil {
			faults = append(faults, fmt.Errorf("line %d: %w", id.Line, err))
		}
	}
	for _, f := range failedTests {
		faults = append(faults, errors.New(f))
	}
	return BadPolicy(name, errors.Join(faults...))
}

// BadPolicy makes one error of the faults of a policy, one a line. It returns nil for none.
func BadPolicy(name string, faults error) error {
	if faults == nil {
		return nil
	}
	lines := strings.Split(faults.Error(), "\n")
	if len(lines) == 1 {
		return api.Errorf(api.CodeBadPolicy, "%s: %w", name, faults)
	}
	return api.Errorf(api.CodeBadPolicy, "%s: %d faults\n  %s", name, len(lines), strings.Join(lines, "\n  "))
}
