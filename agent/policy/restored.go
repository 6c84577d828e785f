package policy

import (
	"bytes"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/agent/inforce"
)

// AdmitText returns the text of a policy from a backup with one more member in a group, or nil if it has the host there already.
// It needs no agent. The findings are valid even with an error.
func AdmitText(backup *acl.Signed, host acl.Identity, group string) ([]byte, []Finding, error) {
	p := examine(nil, &inforce.Policy{Signed: backup, All: backup.File})
	text, err := p.admitRestored(host, group)
	return text, p.Findings, err
}

func (p *change) admitRestored(host acl.Identity, group string) ([]byte, error) {
	backup := p.now.Signed
	text, err := p.admitText([]acl.Identity{host}, Admit{Groups: []string{group}, GroupGiven: group != DefaultGroup})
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
	before := acl.CompileFile(backup.Network, backup.File).RunTests()
	var broken []string
	for _, f := range acl.CompileFile(backup.Network, file).RunTests() {
		if !slices.ContainsFunc(before, func(o acl.TestFailure) bool { return o.Text == f.Text }) {
			broken = append(broken, f.String())
		}
	}
	return text, faultsOf("policy", file, broken)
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
