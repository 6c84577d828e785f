package policy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/internal/record"
)

// Unless told otherwise, `revoke` keeps the versions that it would void. These are not all that the key has signed. A keep line overrides
// every rule, so it would make a write count that the key had no right to make, or that an intruder has dated for next week.
// Superseded versions are kept too, because hosts run them behind a stopped change.

// keepVoided adds keep lines for the versions that would become void. Superseded ones get at most half of the room that the current ones
// leave, so that the next key can be revoked too.
func keepVoided(p *change, e *effect) ([]byte, error) {
	current, older := e.voided.currentAndOlder()
	room := roomIn(p.text, p.next)
	free := room.free - len(current)
	if free < 0 {
		return nil, room.refuse("nothing is revoked", len(current),
			wayRewrite+";\n    until then, `syncagent acl retire NAME` takes the key's rights and needs no room",
			"void what the key wrote with --drop, which changes files on all hosts at once")
	}
	fit := min(len(older), free/2)
	if left := keptBy(older[fit:]).count(); left > 0 {
		p.warn("superseded versions get half of the free room in the policy, so this leaves out the oldest %d of them; "+
			"a host that still runs one of them behind a stopped change loses that file", left)
	}
	kept := keptBy(slices.Concat(current, older[:fit]))
	p.note("this keeps %s and %s", api.Counted(kept.current, "current version"), api.Counted(kept.superseded, "superseded version"))
	for _, author := range e.kept {
		if !Revokes(p.now.All, author) {
			p.note("the versions that the policy keeps already stay too")
			break
		}
	}
	return acl.AddKeeps(p.text, kept.keeps)
}

// cannotKeep returns the error for a revocation that cannot keep the versions of its key.
func cannotKeep(who string, err error) error {
	e := *api.ErrorOf(err)
	if e.Code == api.CodeTooLarge { // keepVoided has listed the ways out
		return err
	}
	e.Message = fmt.Sprintf("nothing is revoked, because the values of %s cannot be kept: %s", who, e.Message)
	return e.WithHint("%s", strings.TrimSpace(e.Hint+"\n--drop locks the key out now, and voids all that it wrote"))
}

// markKept notes in the text which of the revoked and former keys have had their values kept. The change that puts a key out decides
// that, and only an admin who distrusts the key later takes it back.
func (p *change) markKept() error {
	if p.now == nil {
		return nil
	}
	texts := []*acl.File{p.now.File}
	for _, other := range p.others {
		texts = append(texts, other.File)
	}
	if p.goesBack() { // a thief may have signed the text in force
		texts = []*acl.File{p.origin}
	}
	var kept []record.PublicKey
	mark := func(linesOf func(*acl.File) []acl.KeyLine) {
		before := map[record.PublicKey]bool{}
		for _, f := range slices.Backward(texts) { // the text in force decides
			for _, k := range linesOf(f) {
				before[k.Key] = f.Kept(k.Key)
			}
		}
		for _, k := range linesOf(p.next) {
			was, known := before[k.Key]
			if (was || (!known && p.keepsPast)) && !slices.Contains(p.distrusted, k.Key) {
				kept = append(kept, k.Key)
			}
		}
	}
	mark(func(f *acl.File) []acl.KeyLine { return f.Former })
	kept = slices.DeleteFunc(kept, func(key record.PublicKey) bool { return Revokes(p.next, key) })
	mark(func(f *acl.File) []acl.KeyLine { return f.Revoked })
	return p.replace(acl.SetKept(p.text, kept))
}

// makeRoomForVoided makes room for keepVoided: for all current versions, and for as many superseded ones as reserveLines would hold.
func makeRoomForVoided(ctx context.Context, p *change, e *effect) error {
	current, older := e.voided.currentAndOlder()
	return p.makeRoom(ctx, keptBy(current).keeps, keptBy(older[:min(len(older), reserveLines/2)]).keeps)
}

// revokedWith returns the hosts that were revoked together with an invitation. It returns none for any other key, and once the log no
// longer reaches back to the revocation.
func (p *change) revokedWith(ctx context.Context, key record.PublicKey) (hosts []record.PublicKey, err error) {
	log, err := p.agent.Log(ctx)
	if err != nil {
		return nil, err
	}
	var revocation *acl.File
	for _, t := range log {
		_, invites := t.File.Invitation(key)
		switch {
		case t.Untrusted:
		case Revokes(t.File, key):
			revocation = t.File
		case invites && revocation != nil:
			for _, r := range t.File.Lacks(revocation).Revoked {
				if r.Key != key {
					hosts = append(hosts, r.Key)
				}
			}
			return hosts, nil
		}
	}
	return nil, nil
}

// withoutKeptAtLockout returns a text without the keep lines that came with the revocation of these keys, if the log reaches back to
// that. The agent cannot name the author of a version that it has compacted since, and other hosts may still have or run it.
func (p *change) withoutKeptAtLockout(ctx context.Context, text []byte, keys []record.PublicKey) ([]byte, error) {
	if len(keys) == 0 {
		return text, nil
	}
	log, err := p.agent.Log(ctx)
	if err != nil {
		return nil, err
	}
	var lockout *acl.Signed
	var earlier []*acl.Signed
	for _, t := range log {
		switch {
		case t.Untrusted:
		case Revokes(t.File, keys[0]):
			lockout = t.Signed
		default:
			earlier = append(earlier, t.Signed)
		}
	}
	isParent := func(t *acl.Signed) bool { return t.Serial+1 == lockout.Serial && lockout.Descends(t) }
	if lockout == nil || !lockout.File.Kept(keys[0]) || !slices.ContainsFunc(earlier, isParent) {
		return text, nil
	}
	added := lockout.File
	for _, t := range earlier { // the lockout has also taken over the lines of forks
		lacked := t.File.Lacks(added)
		added = &acl.File{Keeps: lacked.Keeps}
		for _, id := range lacked.Revoked {
			added.Revoked = append(added.Revoked, acl.KeyLine{Key: id.Key})
		}
	}
	ofOthers := slices.ContainsFunc(added.Revoked, func(k acl.KeyLine) bool { return !slices.Contains(keys, k.Key) })
	if ofOthers || len(added.Keeps) == 0 {
		return text, nil
	}
	return acl.RemoveKeeps(text, added.Keeps)
}
