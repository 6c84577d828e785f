package policyedit

import (
	"bytes"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

// AdmitText returns the text of a policy from a backup with one more member in a group, or nil if it has the host there already.
func AdmitText(env *cli.Env, policy *acl.Signed, host acl.Identity, group string) ([]byte, error) {
	now := &cli.Policy{Signed: policy, All: policy.File}
	text, err := admitText(env, now, []acl.Identity{host}, AdmitOptions{Groups: []string{group}, GroupGiven: group != DefaultGroup})
	if text == nil {
		return nil, err
	}
	text, err = AsMember(text, host)
	if err != nil {
		return nil, err
	}
	file, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	// Tests of invited hosts fail without an agent, so only those count that the new host breaks.
	before := acl.CompileFile(policy.Network, policy.File).RunTests()
	var broken []string
	for _, f := range acl.CompileFile(policy.Network, file).RunTests() {
		if !slices.ContainsFunc(before, func(o acl.TestFailure) bool { return o.Text == f.Text }) {
			broken = append(broken, f.String())
		}
	}
	return text, signing.PolicyFaults("policy", file, broken)
}

// AsMember returns a text in which one of its identities may replicate: by its groups, else by the default group, else by a rule of its own.
func AsMember(text []byte, host acl.Identity) ([]byte, error) {
	file, err := acl.Parse(text)
	switch {
	case err != nil || acl.CompileFile(file.Network, file).Member(host.Key):
		return text, err
	case file.HasGroup(DefaultGroup) && file.Replicates(DefaultGroup):
		return acl.Admit(text, host.String(), DefaultGroup)
	}
	return fmt.Appendf(nil, "%s\n%s peer\n", bytes.TrimSuffix(text, []byte("\n")), host.Alias), nil
}
