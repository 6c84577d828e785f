package policy

import (
	"context"
	"errors"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
)

// Revert is the edit that puts the rules of an earlier text in force again. Revocations and retirements since then stay.
type Revert struct {
	To        *acl.Signed
	Untrusted bool // no trusted key has signed it
	OnLoss    OnLoss
}

func (r Revert) text(ctx context.Context, p *change) (text []byte, err error) {
	p.origin = r.To.File
	if r.Untrusted {
		p.caution("no trusted key has signed %s: read it first, it may be a thief's", NameOf(r.To))
		p.cautionOf("it has these permanent lines", p.file().Lacks(r.To.File).Describe())
	}
	text = acl.SetHeader(r.To.Text, p.network, p.serial)
	if p.now == nil {
		p.resume(r.To)
		return text, nil
	}
	text, err = p.keepRenewed(ctx, text)
	if err != nil {
		return nil, err
	}
	if r.To.Serial+1 != p.now.Serial { // otherwise a replacement is the very change to undo
		text, err = p.keepHeirs(ctx, text)
		if err != nil {
			return nil, err
		}
	}
	text, lasting, err := p.inheritSince(ctx, text, r.To)
	if errors.Is(err, acl.ErrTooManyKeeps) {
		return nil, api.Errorf(api.CodeTooLarge, "the two policies together have %w", err).
			WithHint("copy the rules of `syncagent acl show %d` into the output of `syncagent acl show`, and apply that", r.To.Serial)
	}
	if err != nil {
		return nil, err
	}
	p.noteLasting(lasting)
	return p.keepFormer(ctx, text, *p.now.File)
}

func (r Revert) guard(ctx context.Context, p *change) error {
	return p.guardWholeText(ctx, nil, r.OnLoss)
}

// noteLasting names the keys of the earlier text that stay out.
func (p *change) noteLasting(lasting acl.Lasting) {
	var revoked, retired []string
	for _, id := range lasting.Revoked {
		if id.Alias != "" {
			revoked = append(revoked, id.Alias)
		}
	}
	for _, r := range lasting.Retired {
		if alias := p.origin.AliasOf(r.Key); alias != "" {
			retired = append(retired, alias)
		}
	}
	if len(revoked) > 0 {
		p.noteAfterwards("still revoked: %s; a revocation is permanent, `syncagent acl revoke --help` says how to bring a host back", strings.Join(revoked, ", "))
	}
	if len(retired) > 0 {
		p.noteAfterwards("still retired: %s; to undo that, remove the `retired` line and use `syncagent acl apply --drop`", strings.Join(retired, ", "))
	}
}

// inheritSince adds the lasting lines of the text in force to an earlier one. That includes the retirements of keys whose lines an admin
// has deleted since: only the texts in between still have them.
func (p *change) inheritSince(ctx context.Context, text []byte, earlier *acl.Signed) ([]byte, acl.Lasting, error) {
	inForce := p.now.Signed
	log, err := p.agent.Log(ctx)
	if err != nil {
		return nil, acl.Lasting{}, err
	}
	deleted := map[record.PublicKey]bool{}
	for _, k := range inForce.File.Former {
		deleted[k.Key] = earlier.File.AliasOf(k.Key) != ""
	}
	from := *inForce.File
	from.Retired = slices.Clone(from.Retired)
	from.Identities = slices.Clone(from.Identities)
	for i, id := range from.Identities { // an invited host that was replaced since gets its name back, so that it can be replaced again
		id.Alias = id.Alias[:max(0, strings.LastIndexByte(id.Alias, '-'))]
		if _, was := id.PlainName(); was && !earlier.File.Names(id.Alias) {
			from.Identities[i] = id
		}
	}
	for _, t := range log {
		if t.Untrusted || t.Serial <= earlier.Serial || !inForce.Descends(t.Signed) {
			continue
		}
		for _, r := range t.File.Retired {
			if deleted[r.Key] {
				from.Retired = append(from.Retired, r)
			}
		}
		for _, id := range t.File.Identities { // the last text that names a key decides
			delete(deleted, id.Key)
		}
		for _, r := range t.File.Retired {
			delete(deleted, r.Key)
		}
	}
	from.Keeps = nil
	text, lasting, err := acl.Inherit(text, &from)
	if err != nil {
		return nil, lasting, err
	}
	text, err = p.withKeeps(ctx, text, earlier.File.Lacks(inForce.File).Keeps)
	return text, lasting, err
}

// resume prepares the first text of keys that were pinned by hand. If it is the last one of the removed keys, the admin accepts the policy
// as it was, so the lines that counted beside it survive, as in a handover. An earlier text says that later ones may be a thief's.
func (p *change) resume(chosen *acl.Signed) {
	texts := chosen.Contemporaries(p.untrusted)
	if last := acl.Effective(texts); last != nil && last.Hash == chosen.Hash {
		p.others, p.forks = texts, acl.Forks(last, texts)
	}
}
