package policy

import (
	"context"
	"fmt"
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// After a lockout, the admin reviews what the key wrote. These functions plan no change. Their findings are valid even with an error.

// CheckKept ends a Revoke with KeepAll whose key was revoked already. It reports whether that key was an invitation.
func CheckKept(ctx context.Context, agent Agent, who string, key record.PublicKey) (invitation bool, _ []Finding, err error) {
	now, err := askPolicy(ctx, agent)
	if err != nil {
		return false, nil, err
	}
	p := examine(agent, now)
	authors, err := p.revokedWith(ctx, key)
	if err != nil {
		return false, nil, err
	}
	invitation = len(authors) > 0
	if !invitation {
		authors = append(authors, key)
	}
	err = p.checkKeptBefore(ctx, who, authors)
	return invitation, p.Findings, err
}

// checkKeptBefore ends a --keep-all for keys that were revoked already. It keeps nothing more, or a repeated command would accept what an
// intruder has written since. So it fails if the earlier command has voided the values of a key instead of keeping them.
func (p *change) checkKeptBefore(ctx context.Context, who string, authors []record.PublicKey) error {
	hasPath := func(w *apiv1.WrittenEntry) bool { return w.GetEntry().GetPath() != "" } // the heartbeats of an invited host have none
	hint := ""
	for _, key := range authors {
		written, err := p.agent.Written(ctx, &apiv1.WrittenRequest{Author: key.String()})
		if err != nil {
			return err
		}
		kept := CountKept(p.now, key, written)
		if kept == len(written) {
			continue
		}
		hint = fmt.Sprintf("for a week, this brings void versions back:\n  syncagent acl revoke %[1]s --since 3650d > written\n"+
			"  # leave the lines of the good ones\n  syncagent acl revoke %[1]s --keep written", shell.Quote(key.String()))
		if len(authors) > 1 {
			hint += "\ndo that for each host of the invitation: their keys are among the `revoke` lines of `syncagent acl show`"
		}
		if slices.ContainsFunc(written, hasPath) && kept == 0 {
			return usagef("%s is revoked already, and its versions are void: --keep-all does not bring them back", who).WithHint("%s", hint)
		}
	}
	if hint != "" {
		p.warn("%s was revoked already, so --keep-all keeps no further versions", who)
		p.hint("%s", hint)
	}
	return nil
}

// CountKept returns how many of the versions of a revoked key the policy keeps.
func CountKept(p *inforce.Policy, key record.PublicKey, written []*apiv1.WrittenEntry) (kept int) {
	compiled := acl.CompileFile(p.Network, p.File)
	for _, w := range written {
		if v, _, err := record.ParseVersion(w.GetEntry().GetVersion()); err == nil && compiled.Allowed(key, nil, v) {
			kept++
		}
	}
	return kept
}

// KeptValues returns what would be lost without the versions that the policy keeps of a revoked key.
func KeptValues(ctx context.Context, agent Agent, key record.PublicKey) (Losses, []Finding, error) {
	now, err := askPolicy(ctx, agent)
	if err != nil || len(now.File.Keeps) == 0 {
		return Losses{}, nil, err
	}
	p := examine(agent, now)
	p.distrusted = []record.PublicKey{key}
	if err := p.replace(p.unchanged().text); err != nil {
		return Losses{}, nil, err
	}
	e, err := settle(ctx, p, lossOptions{revokes: key.String()}, previewOptions{})
	return e.Losses, p.Findings, err
}

// FindAuthor is FindKey for a word that may also be the former name of a revoked key.
func FindAuthor(ctx context.Context, agent Agent, now *inforce.Policy, word string) (record.PublicKey, []Finding, error) {
	p := examine(agent, now)
	key, err := p.revokedBefore(ctx, word)
	if err != nil || key.IsZero() {
		key, err = FindKey(now, word) // in doubt between a revoked and a retired host, it means the retired one: the list names its key
	}
	return key, p.Findings, err
}
