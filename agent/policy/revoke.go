package policy

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
)

// Revoke is the edit that locks a key out permanently. At most one of KeepAll, Drop and Review may be set. With none of them, the values of
// the key stay until the admin decides, except that the hosts of an invitation lose theirs, which the admin must confirm.
type Revoke struct {
	Who      string     // a name or a key
	KeepAll  bool       // void no version that counts now
	Drop     bool       // void all versions
	Review   bool       // void all versions but the reviewed ones
	Reviewed []acl.Keep // only with Review; may be empty
}

// Target is what a key was before a Revoke. Of a key that is revoked already, neither Client nor Invitation is known.
type Target struct {
	Key        record.PublicKey
	Already    bool // it was revoked
	Client     bool // it had a name, and was no member
	Invitation bool
}

// Undecided reports whether the values of the target stay because the admin has not said what becomes of them.
func (r Revoke) Undecided(t Target) bool { return !r.decided() && !t.Invitation }

func (r Revoke) decided() bool { return r.KeepAll || r.Drop || r.Review }

func (r Revoke) text(ctx context.Context, p *change) ([]byte, error) {
	if p.now == nil {
		return nil, Missing()
	}
	p.reviewed = r.Reviewed
	text, target, err := r.findTarget(ctx, p)
	if err != nil {
		return nil, err
	}
	p.Revoked = target
	p.noteIfAdmin(target.Key)
	if target.Already {
		p.alreadyOut = target.Key
	}
	p.distrusted, err = r.distrusted(ctx, p, target)
	if err != nil {
		return nil, err
	}
	text, err = p.withoutKeptAtLockout(ctx, text, p.distrusted)
	if err != nil {
		return nil, err
	}
	revoking, err := revokeText(ctx, p, text, target.Key, r.Reviewed)
	if err != nil {
		return nil, err
	}
	if revoking != nil {
		text = revoking
	}
	p.Closed = p.waysBack(ctx, target.Key)
	text, err = p.closeInvitations(ctx, text, p.Closed)
	if err != nil || len(p.distrusted) == 0 {
		return unlessInForce(p.now, text), err
	}
	p.mayRepeat = true // only the agent knows whether there is anything to drop
	return text, nil
}

func (r Revoke) guard(ctx context.Context, p *change) error {
	undecided := r.Undecided(p.Revoked)
	err := p.guardLoss(ctx, lossOptions{revokes: r.Who, keepAll: r.KeepAll || undecided, decided: r.decided()})
	if err == nil && undecided { // the key is locked out first, and the admin is asked afterwards
		p.Question.Harmless = true
	}
	return err
}

// findTarget finds out which key the admin means, and returns the text to edit for it.
func (r Revoke) findTarget(ctx context.Context, p *change) (text []byte, t Target, err error) {
	now := p.now
	t.Key, err = p.revokedBefore(ctx, r.Who)
	switch {
	case err != nil:
		return nil, t, err
	case t.Key.IsZero():
	case !keepsAll(now.File, r.Reviewed):
		return nil, t, usagef("%s is revoked already", r.Who).WithHint("to keep more of its versions, give its key: %s", t.Key)
	default:
		t.Already = true
		return now.Text, t, nil
	}
	text, t.Key, err = textToEdit(now, r.Who)
	if err != nil {
		return nil, t, err
	}
	named := now.File.AliasOf(t.Key) != ""
	if p.admins.Has(t.Key) && !named {
		return nil, t, usagef("%s is an admin key, which no policy can revoke", t.Key).
			WithHint("remove it from admins: `syncagent acl handover` with the keys that stay")
	}
	t.Already, t.Invitation = Revokes(now.All, t.Key), IsInvitation(now, t.Key)
	t.Client = named && !now.Member(t.Key) && !t.Invitation
	return text, t, p.checkOwnInvitation(ctx, t.Key)
}

// distrusted returns the keys that are revoked already, and whose kept versions the edit voids unless they are reviewed. A review
// ends what was kept without one, and adds to an earlier review.
func (r Revoke) distrusted(ctx context.Context, p *change, t Target) ([]record.PublicKey, error) {
	switch {
	case t.Already && r.Drop:
		hosts, err := p.revokedWith(ctx, t.Key)
		return append(hosts, t.Key), err
	case t.Already && r.Review && p.now.File.Kept(t.Key):
		return []record.PublicKey{t.Key}, nil
	}
	return nil, nil
}

// keepsAll reports whether a text keeps these versions, by their own lines or with their writes.
func keepsAll(f *acl.File, keeps []acl.Keep) bool {
	lacked := f.Lacks(&acl.File{Keeps: keeps}).Keeps
	for i, k := range lacked {
		lacked[i] = wholeWrite(k.Version)
	}
	return len(f.Lacks(&acl.File{Keeps: lacked}).Keeps) == 0
}

// revokedBefore returns the key that a word meant if the command is repeated, and otherwise the zero key.
func (p *change) revokedBefore(ctx context.Context, word string) (none record.PublicKey, err error) {
	revoked, found := p.lastRevoked(ctx, word)
	_, err = acl.Find(word, p.now.Members())
	if !found || errors.Is(err, acl.ErrAmbiguous) {
		return none, nil
	}
	other, err := p.now.All.Find(word)
	hasOther := err == nil
	switch {
	case !hasOther:
		return revoked, nil
	case p.now.Live(other) || p.now.All.AliasOf(other) == word || acl.LooksLikeKey(word):
		return none, nil
	}
	// The plain name has fallen to a retired host. If that was retired first, the earlier command did not mean it either.
	retiredFirst := func(t LoggedText) bool {
		return !Revokes(t.File, revoked) && slices.ContainsFunc(t.File.Retired, func(r acl.Retired) bool { return r.Key == other })
	}
	log, err := p.agent.Log(ctx)
	if err != nil || slices.ContainsFunc(log, retiredFirst) {
		return revoked, err
	}
	both := []acl.Identity{{Alias: "(revoked)", Key: revoked}, {Alias: p.now.All.AliasOf(other), Key: other}}
	return none, RefuseNamesakes("a revoked and a retired host were called "+word, both).WithHint("give the key of one of them")
}

// lastRevoked is acl.FindRevoked for a name that several keys may have had. The order of their lines does not say which was revoked last.
func (p *change) lastRevoked(ctx context.Context, word string) (record.PublicKey, bool) {
	var keys []record.PublicKey
	for line := range bytes.Lines(p.now.Text) {
		if key, found := acl.FindRevoked(line, word); found {
			keys = append(keys, key)
		}
	}
	if len(keys) > 1 {
		log, err := p.agent.Log(ctx)
		if err != nil {
			p.warn("cannot tell which key called %s was revoked last, so the last `revoke` line counts: %v", word, err)
		}
		for _, t := range log {
			i := slices.IndexFunc(keys, func(key record.PublicKey) bool { return !Revokes(t.File, key) })
			if i >= 0 && p.now.Descends(t.Signed) {
				return keys[i], true
			}
		}
	}
	return acl.FindRevoked(p.now.Text, word)
}

// revokeText returns the text that revokes a key, or nil if the text in force already does all of that.
func revokeText(ctx context.Context, p *change, text []byte, key record.PublicKey, keeps []acl.Keep) ([]byte, error) {
	text, err := withRoomForReviewed(ctx, p, text, key, keeps)
	if err != nil {
		return nil, err
	}
	text, err = acl.Revoke(text, key, keeps)
	room := roomIn(p.now.Text, p.now.File)
	if err != nil && len(keeps) > room.free {
		return nil, room.refuse("nothing is changed", len(keeps),
			"keep whole writes, if all their versions are good: pass the list through `cut -d- -f1,2 | sort -u`",
			wayRewrite+";\n    then leave them out of the list")
	}
	if err != nil || unlessInForce(p.now, text) == nil {
		return nil, err
	}
	file, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	failed, err := askTests(ctx, p.agent, text, file)
	if err != nil { // a revocation waits neither for the tests nor for their correction
		p.warn("cannot tell whether the tests of the policy still pass; run `syncagent acl check` afterwards: %v", err)
	}
	for _, f := range failed {
		p.note("warning: a test of the policy fails now: %s", f)
	}
	return text, nil
}

// withRoomForReviewed returns the text without the keep lines that must make way for those of --keep.
func withRoomForReviewed(ctx context.Context, p *change, text []byte, key record.PublicKey, keeps []acl.Keep) ([]byte, error) {
	needed := p.now.File.Lacks(&acl.File{Keeps: keeps}).Keeps
	if len(needed) == 0 {
		return text, nil
	}
	revoking, err := acl.Revoke(text, key, nil)
	if err != nil {
		return nil, err
	}
	pruned, err := p.linesToPrune(ctx, acl.SetHeader(revoking, p.network, p.serial), needed, nil)
	if err != nil || len(pruned) == 0 {
		return text, err
	}
	return acl.RemoveKeeps(text, pruned)
}
