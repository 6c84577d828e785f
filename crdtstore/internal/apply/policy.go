package apply

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// policiesKept is how many policy texts are kept in addition to the one in force and those that revoke keys.
const policiesKept = 10

// PolicyTask takes a signed text.
func PolicyTask(p *acl.Signed) *Task {
	return NewTask(func(t *Turn) error { return t.takePolicy(p) })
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
	before := l.effective(l.texts)
	texts := append(slices.Clone(l.texts), p)
	in := l.effective(texts)
	kept := l.pruneTexts(texts, in, t.rows)
	if !slices.Contains(kept, p) { // an old text, from a peer that does not know ours yet
		return nil
	}
	if before != nil && before.Serial == p.Serial {
		l.Alarm("policy-twins", fmt.Sprintf("two policies with serial %d exist; the one with the higher hash is in force; "+
			"apply one with a higher serial", before.Serial))
	} else if before != nil && in.Serial > before.Serial {
		l.Alarm("policy-twins", "")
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

// enforce puts a policy in force for readers and writers. If it asks for a newer format than this program knows, the
// agent stops writing: others could read its writes, but it could not read theirs.
func (l *Loop) enforce(p *acl.Policy) {
	before := l.Policy().Format()
	l.force.Store(&InForce{p, l.counters.Generation})
	switch f := p.Format(); {
	case f > record.LastFormat:
		l.Alarm("old-version", fmt.Sprintf("the policy requires format %d; this agent supports up to %d, and writes nothing", f, record.LastFormat))
	case before > record.LastFormat:
		l.Alarm("old-version", "")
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
	t.then = l.newPolicy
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

// pruneTexts keeps the text in force, the last ten, and all that revoke a key, since a revocation is permanent.
func (l *Loop) pruneTexts(texts []*acl.Signed, in *acl.Signed, r *disk.Rows) []*acl.Signed {
	slices.SortFunc(texts, func(a, b *acl.Signed) int {
		return cmp.Or(cmp.Compare(b.Serial, a.Serial), bytes.Compare(b.Hash[:], a.Hash[:]))
	})
	var kept []*acl.Signed
	proof := slices.IndexFunc(texts, l.admins.Proves) // without it, the next start would trust the replaced keys again
	for i, p := range texts {
		if i == proof {
			kept = append(kept, p)
			continue
		}
		if p == in || i <= policiesKept || p.File.Revokes() {
			kept = append(kept, p)
			continue
		}
		r.Delete(schema.PolicyKey(p.Serial, p.Hash))
		r.Delete(schema.SparePolicyKey(p.Hash))
		r.Delete(schema.TakenKey(p.Hash))
	}
	return kept
}
