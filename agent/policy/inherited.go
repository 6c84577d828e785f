package policy

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// warnOfInheritedRules lists the rules that a new key gets because a revoked key had its name. A revocation leaves them in the text, and
// the new key may be somebody else's.
func (p *change) warnOfInheritedRules(ctx context.Context) {
	if p.now == nil {
		return
	}
	rulesOf, known := remainingRules(p.now.File, p.next), map[record.PublicKey]bool{}
	for _, id := range p.now.All.Identities {
		known[id.Key] = true
	}
	log := sync.OnceValue(func() []LoggedText {
		texts, _ := p.agent.Log(ctx) // without it, only the text in force tells
		return texts
	})
	for _, id := range p.next.Identities {
		if known[id.Key] || len(rulesOf[id.Alias]) == 0 {
			continue
		}
		if _, invites := p.next.Invitation(id.Key); !invites && p.wasRevoked(id.Alias, log) {
			p.warn("%s", printable.Listed(id.Alias+" was the name of a revoked key, so the new key inherits these rules", rulesOf[id.Alias]))
			p.hint("if it should not have them, remove them with `syncagent acl apply`")
		}
	}
}

// remainingRules returns the rules that both texts have, by their subject.
func remainingRules(now, next *acl.File) map[string][]string {
	had := map[acl.Rule]bool{}
	for _, r := range now.Rules {
		r.Line = 0
		had[r] = true
	}
	rulesOf := map[string][]string{}
	for _, r := range next.Rules {
		r.Line = 0
		switch {
		case !had[r]:
		case r.Op == acl.Peer:
			rulesOf[r.Subject] = append(rulesOf[r.Subject], r.Subject+" peer")
		default:
			rulesOf[r.Subject] = append(rulesOf[r.Subject], fmt.Sprintf("%s %s %s", r.Subject, r.Path, r.Op))
		}
	}
	return rulesOf
}

// wasRevoked reports whether the last key with this name is revoked, now or by the change.
func (p *change) wasRevoked(name string, log func() []LoggedText) bool {
	if key, named := p.now.All.KeyOf(name); named {
		return Revokes(p.next, key)
	}
	if acl.RevokedAs(p.now.Text, name) {
		return true
	}
	return slices.ContainsFunc(log(), func(t LoggedText) bool { // a file from git may have dropped the comment
		key, named := t.File.KeyOf(name)
		return !t.Untrusted && (acl.RevokedAs(t.Text, name) || (named && Revokes(p.next, key)))
	})
}
