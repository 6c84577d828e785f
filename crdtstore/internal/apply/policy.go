package apply

import (
	"fmt"
	"log/slog"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/policies"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// Package policies decides about the texts of the policy. This file stores its decisions, and puts them in force.

// PolicyTask takes a signed text.
func PolicyTask(p *acl.Signed) *Task {
	return NewTask(func(t *Turn) error { return t.takePolicy(p) })
}

// SuccessorTask takes a signed text only if that undoes no change that its admin has not seen: a compare-and-set on its parent.
func SuccessorTask(p *acl.Signed) *Task {
	return NewTask(func(t *Turn) error {
		if in := t.loop.policies.InForce(); !p.Follows(in) {
			return t.Refuse(fmt.Errorf("%w: the policy was changed meanwhile: serial %d is in force now", ErrPrecondition, in.Serial))
		}
		return t.takePolicy(p)
	})
}

// Policies returns the texts and admin keys as of the last turn that is concluded.
func (l *Loop) Policies() policies.Set { return *l.sharedPolicies.Load() }

// CheckSigners refuses a text that no present admin has signed, without waiting for a turn. Errors wrap ErrPolicy.
func (l *Loop) CheckSigners(p *acl.Signed) error {
	set := l.Policies()
	_, refused := set.Admins().Accept(p)
	return l.refusePolicy(set, refused)
}

// refusePolicy returns the error for whoever offered a text, if there is a reason, and raises the alarm about a rival handover.
func (l *Loop) refusePolicy(set policies.Set, reason error) error {
	if reason == nil {
		return nil
	}
	if message := set.RivalAlarm(reason); message != "" {
		l.Alarm(alarmcode.RivalHandover, message)
	}
	return fmt.Errorf("%w: %w", ErrPolicy, reason)
}

// takePolicy keeps a text if it is new. With this turn the highest text comes into force: every read judges by it, and later turns
// update the rows.
func (t *Turn) takePolicy(p *acl.Signed) error {
	l := t.loop
	set, change, err := l.policies.Add(p, schema.StoredPolicies(t.view))
	if err != nil {
		return err
	}
	l.policies, t.refusal = set, l.refusePolicy(set, change.Refused)
	if change.HandedOver {
		l.Log.Info("the network was handed over", "admins", acl.JoinKeys(set.Admins().Keys(), ","))
		if err := l.findOrders(t.view); err != nil {
			return err
		}
	}
	if change.Store == nil {
		return nil
	}
	storePolicy(t.rows, change.Store)
	deletePolicies(t.rows, change.Delete)
	if !change.New {
		t.then = func() {
			l.publishPolicies()
			l.newPolicy()
		}
		return nil
	}
	t.rows.Set(schema.TakenKey(p.Hash), schema.U64(uint64(t.now)))
	policy, err := l.Judge(set.InForce(), set.Texts())
	if err != nil {
		return err
	}
	signer, _ := p.SignedBy(l.Network, set.Admins().Keys()) // Add has checked that
	l.Log.Info("new policy", "serial", p.Serial, "signer", signer.String(), "hash", fmt.Sprintf("%x", p.Hash[:6]), "in_force", policy.Hash() == p.Hash)
	t.putInForce(policy, false)
	return nil
}

// putInForce puts a policy of the present texts in force with this turn. The rows are judged by it later, unless they stay as they are.
func (t *Turn) putInForce(p *acl.Policy, stay bool) {
	l := t.loop
	mark := l.policies.Fingerprint(p)
	t.rows.Set(schema.PolicyMarkKey, mark[:])
	if !stay {
		l.rowsBy = l.judgesOfRows()
		l.counters.JudgeAnew()
		t.rows.Set(schema.UnknownAuthorKey(nil), nil)
	}
	if !stay && readsLess(l.Policy(), p, l.Self) { // nothing tells which paths the dropped entries in a segment had
		t.condemnSegments()
	}
	t.feed = append(t.feed, schema.FeedItem{Kind: schema.FeedPolicy})
	t.then = func() {
		l.publishPolicies() // first, so that a reader finds the text of the policy in force
		l.enforce(p)
		l.newPolicy()
	}
}

// readsLess reports whether the next policy takes any right to read from a host.
func readsLess(now, next *acl.Policy, host record.PublicKey) bool {
	lost := func(prefix string) bool { return now.MayReadPath(host, prefix) && !next.MayReadPath(host, prefix) }
	for prefix := range now.Prefixes() {
		if lost(prefix) {
			return true
		}
	}
	return lost("/")
}

// newPolicy reports that another policy is in force, or that there are new texts for others.
func (l *Loop) newPolicy() {
	l.Open.Changed.Notify()
	if l.Callbacks.OnPolicy != nil {
		l.Callbacks.OnPolicy()
	}
}

// publishPolicies shows the texts to other goroutines, and raises or ends their alarms.
func (l *Loop) publishPolicies() {
	set := l.policies
	l.sharedPolicies.Store(&set)
	alarms := set.Alarms(l.Clock.Time())
	if alarms.Fork != l.policyAlarms.Fork {
		l.Alarm(alarmcode.PolicyTwins, alarms.Fork)
	}
	if alarms.RevocationLost != l.policyAlarms.RevocationLost {
		l.Alarm(alarmcode.RevocationLost, alarms.RevocationLost)
	}
	l.policyAlarms = alarms
}

// enforce puts a policy in force for readers and writers. If it asks for a newer format than this program knows, the
// agent stops writing: others could read its writes, but it could not read theirs.
func (l *Loop) enforce(p *acl.Policy) {
	l.logAdmissions(p)
	before := l.Policy().Format()
	l.force.Store(&InForce{p, l.counters.Generation})
	switch f := p.Format(); {
	case f > record.LastFormat:
		l.Alarm(alarmcode.OldVersion, fmt.Sprintf("the policy requires format %d; this agent supports up to %d, and writes nothing", f, record.LastFormat))
	case before > record.LastFormat:
		l.Alarm(alarmcode.OldVersion, "")
	}
}

// logAdmissions logs the hosts that become members by the next policy. An invitation admits them without an admin, who may want to know.
func (l *Loop) logAdmissions(next *acl.Policy) {
	now := l.Policy()
	if l.Admissions == nil || now == nil || now.Judge() == next.Judge() {
		return
	}
	for _, host := range next.Members() {
		if now.Member(host) {
			continue
		}
		by := "policy"
		if g, invited := next.Guest(host); invited {
			by = g.By[0].Name
		}
		l.Admissions.Event(slog.LevelInfo, "host admitted", next.Alias(host), slog.String("peer", host.String()), slog.String("by", by))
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
	for _, p := range l.policies.Texts() {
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

func deletePolicies(r *disk.Rows, texts []policies.ID) {
	for _, id := range texts {
		r.Delete(schema.PolicyKey(id.Serial, id.Hash))
		r.Delete(schema.SparePolicyKey(id.Hash))
		r.Delete(schema.TakenKey(id.Hash))
	}
}
