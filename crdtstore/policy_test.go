package crdtstore

import (
	"errors"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/record"
)

// successor returns the open policy with a further line, as a command makes it on a node. It merges no fork.
func (n *testNet) successor(nd *node, line string) []byte {
	texts := nd.PolicyTexts()
	parent := texts[0]
	text := acl.SetHeader(append(acl.Unsigned(n.openPolicy()), line+"\n"...), n.id, parent.Serial+1)
	return acl.Sign(acl.SetLineage(text, acl.NextLineage(parent, parent.Serial+1, nd.name, nil, acl.Forks(parent, texts))), n.id, n.admin)
}

func TestApplyIsACompareAndSet(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	first, second := n.successor(a, "# first"), n.successor(a, "# second")
	for range 2 { // an answer may have been lost
		if err := a.ApplyPolicy(t.Context(), first); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.ApplyPolicy(t.Context(), second); !errors.Is(err, ErrPrecondition) || len(a.Policies()) != 2 || a.alarmed("policy-twins") {
		t.Errorf("the second text: %v, and %d are kept", err, len(a.Policies()))
	}
}

func TestForkAlarmOutlastsLaterPoliciesAndARestart(t *testing.T) {
	t.Parallel()
	n, a, b, away := three(t, 1)
	away.apply(n.successor(a, "# before"))
	a.pull(away)
	b.pull(away)
	b.apply(n.successor(b, "retired "+record.KeyOf(testKey("c")).String()+" 2020-01-01T00:00:00Z"))
	for range 2 * policiesKept {
		a.apply(n.successor(a, ""))
	}
	away.pull(a)
	if away.alarmed("policy-twins") {
		t.Error("a host that was away takes its old text for a fork")
	}
	a.pull(b)
	for range 2 * policiesKept {
		a.apply(n.successor(a, ""))
	}
	a.stop()
	a = n.start("a", a.disk)
	b.pull(a)
	for _, nd := range []*node{a, b} {
		if !nd.alarmed("policy-twins") || nd.Policy().Member(away.self) {
			t.Errorf("%s has no alarm, or the retired host is back", nd.name)
		}
	}
}

func TestPoliciesThatAnEarlierReleasePiledUpGoAtTheStart(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.stop()
	rows := disk.NewRows()
	for i := range 40 {
		revoked := record.KeyOf(testKey("c"))
		if i == 0 {
			revoked = record.KeyOf(testKey("b"))
		}
		p, err := acl.ParseSigned(n.policy(hosts, "revoke "+revoked.String()))
		if err != nil {
			t.Fatal(err)
		}
		rows.Set(schema.PolicyKey(p.Serial, p.Hash), p.Encode())
	}
	if err := a.disk.Commit(rows); err != nil {
		t.Fatal(err)
	}
	a = n.start("a", a.disk)
	if stored := len(a.PolicyLog()); stored != policiesKept+2 || !a.Policy().Revoked(record.KeyOf(testKey("b"))) {
		t.Errorf("%d texts are stored, or the oldest revocation is gone", stored)
	}
}
