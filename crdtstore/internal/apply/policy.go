package apply

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
	"syncagent/internal/alarmcode"
)

// PolicyTask takes a signed text.
func PolicyTask(p *acl.Signed) *Task {
	return NewTask(func(t *Turn) error { return t.takePolicy(p) })
}

// SuccessorTask takes a signed text only if that undoes no change that its admin has not seen: a compare-and-set on its parent.
func SuccessorTask(p *acl.Signed) *Task {
	return NewTask(func(t *Turn) error {
		if in := t.loop.effective(t.loop.texts); !p.Follows(in) {
			return t.Refuse(fmt.Errorf("%w: the policy was changed meanwhile: serial %d is in force now", ErrPrecondition, in.Serial))
		}
		return t.takePolicy(p)
	})
}

// effective returns the text in force, or nil if there is none: the highest one that is not older than the floor. Older
// texts are kept for their revoke lines.
func (l *Loop) effective(texts []*acl.Signed) *acl.Signed {
	in := acl.Effective(append(slices.Clone(texts), l.Floor))
	if in == l.Floor { // no text is newer, but one may be the floor itself
		for _, p := range texts {
			if p.Serial == l.Floor.Serial && p.Hash == l.Floor.Hash {
				return p
			}
		}
		return nil
	}
	return in
}

// fingerprint returns a hash of a set of policy texts, and of the hosts that came by invitations, if there are any.
func fingerprint(texts []*acl.Signed, in *acl.Policy) [32]byte {
	var hashes [][]byte
	for _, p := range texts {
		hashes = append(hashes, p.Hash[:])
	}
	slices.SortFunc(hashes, bytes.Compare)
	if judge := in.Judge(); judge != in.Hash() {
		hashes = append(hashes, judge[:])
	}
	return sha256.Sum256(bytes.Join(hashes, nil))
}

// takePolicy keeps a text if it is new. With this turn the highest text comes into force: every read judges by it, and later turns
// update the rows.
func (t *Turn) takePolicy(p *acl.Signed) error {
	l := t.loop
	if counts, err := t.followAdmins(p); !counts {
		return err
	}
	if i := slices.IndexFunc(l.texts, func(o *acl.Signed) bool { return o.Hash == p.Hash }); i >= 0 {
		t.addSignatures(i, p)
		return nil
	}
	texts := append(slices.Clone(l.texts), p)
	in := l.effective(texts)
	kept := l.pruneTexts(texts, t.rows)
	if !slices.Contains(kept, p) { // an old text, from a peer that does not know ours yet
		return nil
	}
	storePolicy(t.rows, p)
	t.rows.Set(schema.TakenKey(p.Hash), schema.U64(uint64(t.now)))
	policy, err := l.Judge(in, kept)
	if err != nil {
		return err
	}
	t.putInForce(policy, kept, false)
	if in == nil {
		t.refusal = fmt.Errorf("%w: serial %d is not above %d, which was in force when this host joined; put a higher `serial` line into the text", ErrPolicy,
			p.Serial, l.Floor.Serial)
	}
	return nil
}

// putInForce puts a policy of these texts in force with this turn. The rows are judged by it later, unless they stay as they are.
func (t *Turn) putInForce(p *acl.Policy, texts []*acl.Signed, stay bool) {
	l, mark := t.loop, fingerprint(texts, p)
	t.rows.Set(schema.PolicyMarkKey, mark[:])
	if !stay {
		l.rowsBy = l.judgesOfRows()
		l.counters.Voided = t.now
		l.counters.JudgeAnew()
		t.rows.Set(schema.UnknownAuthorKey(nil), nil)
	}
	l.texts = texts
	t.feed = append(t.feed, schema.FeedItem{Kind: schema.FeedPolicy})
	t.then = func() {
		l.publishAdmins()
		l.publishTexts() // first, so that a reader finds the text of the policy in force
		l.enforce(p)
		l.newPolicy()
	}
}

// newPolicy reports that another policy is in force, or that there are new texts for others.
func (l *Loop) newPolicy() {
	if l.Callbacks.OnPolicy != nil {
		l.Callbacks.OnPolicy()
	}
}

// Texts returns the texts that count, the highest first. They must not be changed.
func (l *Loop) Texts() []*acl.Signed {
	if texts := l.sharedTexts.Load(); texts != nil {
		return *texts
	}
	return nil
}

// publishTexts shows the texts to other goroutines, and raises or ends the alarms for forks.
func (l *Loop) publishTexts() {
	texts := slices.SortedFunc(slices.Values(l.texts), acl.Descending)
	l.sharedTexts.Store(&texts)
	in, alarm := l.effective(texts), ""
	if forks := acl.Forks(in, texts); len(forks) > 0 {
		alarm = fmt.Sprintf("the policy was changed in two places: serial %d is in force, and lacks the changes of serial %d with hash %x",
			in.Serial, forks[0].Serial, forks[0].Hash[:6])
	}
	if alarm != l.forkAlarm {
		l.forkAlarm = alarm
		l.Alarm(alarmcode.PolicyTwins, alarm)
	}
	l.reportLostRevocations(in)
}

// enforce puts a policy in force for readers and writers. If it asks for a newer format than this program knows, the
// agent stops writing: others could read its writes, but it could not read theirs.
func (l *Loop) enforce(p *acl.Policy) {
	before := l.Policy().Format()
	l.force.Store(&InForce{p, l.counters.Generation})
	switch f := p.Format(); {
	case f > record.LastFormat:
		l.Alarm(alarmcode.OldVersion, fmt.Sprintf("the policy requires format %d; this agent supports up to %d, and writes nothing", f, record.LastFormat))
	case before > record.LastFormat:
		l.Alarm(alarmcode.OldVersion, "")
	}
}

// addSignatures adds the signatures of other admins to a text that is kept already. If the first admin is unpinned, the
// text remains valid by the second.
func (t *Turn) addSignatures(i int, p *acl.Signed) {
	l := t.loop
	merged := *l.texts[i]
	merged.Signatures = slices.Clone(merged.Signatures)
	for _, sig := range p.Signatures {
		one := merged
		one.Signatures = []acl.Signature{sig}
		_, good := one.SignedBy(l.Network, l.admins.Keys())
		if good && !slices.ContainsFunc(merged.Signatures, func(o acl.Signature) bool { return o.Admin == sig.Admin }) {
			merged.Signatures = append(merged.Signatures, sig)
		}
	}
	if len(merged.Signatures) == len(l.texts[i].Signatures) {
		return
	}
	slices.SortFunc(merged.Signatures, func(a, b acl.Signature) int { return record.CompareKeys(a.Admin, b.Admin) })
	storePolicy(t.rows, &merged)
	l.texts = slices.Clone(l.texts)
	l.texts[i] = &merged
	t.then = func() {
		l.publishTexts()
		l.newPolicy()
	}
}

// storePolicy sets the rows of a policy text.
func storePolicy(r *disk.Rows, p *acl.Signed) {
	text := p.Encode()
	r.Set(schema.PolicyKey(p.Serial, p.Hash), text)
	r.Set(schema.SparePolicyKey(p.Hash), text)
}

// addSparePolicies adds the second copy of the policy texts that an earlier release stored, or whose copy was damaged. On a full disk
// a later start does it.
func (l *Loop) addSparePolicies(r *disk.Rows) error {
	v := l.DB.View()
	defer v.Close()
	for _, p := range l.texts {
		_, there, err := v.Get(schema.SparePolicyKey(p.Hash))
		if err != nil {
			return err
		}
		if !there && l.DB.Room() == disk.Roomy {
			r.Set(schema.SparePolicyKey(p.Hash), p.Encode())
		}
	}
	return nil
}

// pruneTexts returns the texts that are kept, and deletes the others.
func (l *Loop) pruneTexts(texts []*acl.Signed, r *disk.Rows) (kept []*acl.Signed) {
	slices.SortFunc(texts, acl.Descending)
	keeper := l.newKeeper()
	for _, p := range texts {
		if keeper.Keeps(p) {
			kept = append(kept, p)
		} else {
			deletePolicy(r, p)
		}
	}
	return kept
}

func (l *Loop) newKeeper() acl.Keeper {
	return acl.Keeper{Network: l.Network, Admins: l.admins.Keys(), Proves: l.admins.Proves}
}

func deletePolicy(r *disk.Rows, p *acl.Signed) {
	r.Delete(schema.PolicyKey(p.Serial, p.Hash))
	r.Delete(schema.SparePolicyKey(p.Hash))
	r.Delete(schema.TakenKey(p.Hash))
}
