package policy

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
)

// Check parses a file that the user has named, and runs its tests. It needs no agent. The error lists all mistakes, one a line.
func Check(name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, Invalid(name, err)
	}
	return file, faultsOf(name, file, inforce.FailedTests(file))
}

// faultsOf returns an error for the failed tests of a text, and for names that no new text may have.
func faultsOf(name string, file *acl.File, failedTests []string) error {
	var faults []error
	for _, id := range file.Identities {
		if err := acl.CheckAlias(id.Alias); err != nil {
			faults = append(faults, fmt.Errorf("line %d: %w", id.Line, err))
		}
	}
	for _, f := range failedTests {
		faults = append(faults, errors.New(f))
	}
	return Invalid(name, errors.Join(faults...))
}

// Invalid makes one error of the faults of a policy, one a line. It returns nil for none.
func Invalid(name string, faults error) error {
	if faults == nil {
		return nil
	}
	lines := strings.Split(faults.Error(), "\n")
	if len(lines) == 1 {
		return api.Errorf(api.CodeBadPolicy, "%s: %w", name, faults)
	}
	return api.Errorf(api.CodeBadPolicy, "%s: %d faults\n  %s", name, len(lines), strings.Join(lines, "\n  "))
}

// CheckDraft is Check for the text in force, or a command's edit of it. The agent runs the tests.
func CheckDraft(ctx context.Context, agent Agent, name string, text []byte) (*acl.File, error) {
	file, err := acl.Parse(acl.Unsigned(text))
	if err != nil {
		return nil, Invalid(name, err)
	}
	failed, err := askTests(ctx, agent, text, file)
	if err != nil {
		return nil, err
	}
	return file, faultsOf(name, file, failed)
}

// askTests describes the test lines of a text that do not hold. File is the parsed text.
func askTests(ctx context.Context, agent Agent, text []byte, file *acl.File) ([]string, error) {
	if len(file.Tests) == 0 {
		return nil, nil
	}
	answer, err := inforce.Ask(ctx, agent.ShowPolicy, &apiv1.ShowRequest{Draft: text})
	if err != nil {
		return nil, err
	}
	return answer.FailedTests, nil
}

// CheckWithInvited is Check for a file whose tests and short names may mean the invited hosts of the policy in force.
func CheckWithInvited(ctx context.Context, agent Agent, now *inforce.Policy, name string, text []byte) (*acl.File, error) {
	p := examine(agent, now)
	completed, err := p.prepare(ctx, File{Name: name, Text: text})
	switch {
	case err != nil:
		return nil, err
	case len(p.written.shortened) > 0: // as it was written, it would get warnings of unknown names
		return acl.Parse(completed)
	}
	return acl.Parse(acl.Unsigned(text))
}
