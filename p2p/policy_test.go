package p2p

import (
	"fmt"
	"testing"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

func TestPolicyReachesWhoHasNone(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 3, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	ra := newFake(ka, policy)
	a := start(t, "a", ra, Options{})
	a.publish([]byte("v"), "/x")
	for _, bootstrap := range []string{a.node.Addrs()[0], hostPortOf(t, a)} {
		b := start(t, "b", newFake(kb, nil), Options{Bootstrap: []string{bootstrap}})
		eventually(t, func() bool { return b.Rights().Serial() == 3 }, "policy arrives by %s", bootstrap)
		eventually(t, equal(a, b), "and then the blocks")
		b.stop()
	}
}

// TestRoleIsReconciled: a second connection that came up while the first one was closed for a new policy does not keep the old
// role.
func TestRoleIsReconciled(t *testing.T) {
	a, b := pair(t, nil)
	b.node.mu.Lock()
	was := b.node.sessions.of(a.self.PeerID())
	was.cancel()
	s := newSession(was.key, bootstrap)
	s.cancel = func() {}
	b.node.sessions.add(s)
	b.node.mu.Unlock()
	a.publish([]byte("v"), "/x")
	eventually(t, func() bool {
		now := b.node.sessions.of(a.self.PeerID())
		return now != nil && now != s && now.role == member && equal(a, b)()
	}, "a new session as a member")
}

// TestOldestTextCounts: any text may be the only one that revokes a key, however many there are.
func TestOldestTextCounts(t *testing.T) {
	r := newFake(testKey(t), nil)
	for i := range codec.MaxHaves + 1 {
		r.texts = append(r.texts, fmt.Append(nil, i))
	}
	all := (&policyExchange{replica: r}).texts()
	r.texts = r.texts[:codec.MaxHaves]
	if (&policyExchange{replica: r}).texts() == all {
		t.Error("a member without the oldest text has the same digest")
	}
}

// An earlier release may keep more texts than the limit lets through in an hour. They must not hold up ours.
func TestPileOfOldTextsDelaysNoPolicy(t *testing.T) {
	t.Parallel()
	ka, kb := testKey(t), testKey(t)
	keys := []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}
	old := newFake(ka, &fakePolicy{Number: codec.MaxHaves, Keys: keys})
	for number := range uint64(codec.MaxHaves - 2) {
		old.texts = append(old.texts, (&fakePolicy{Number: number, Keys: keys}).text())
	}
	a := start(t, "a", old, Options{})
	b := start(t, "b", newFake(kb, &fakePolicy{Number: 1, Keys: keys}), Options{Bootstrap: a.node.Addrs()[:1]})
	eventually(t, func() bool { return b.Rights().Serial() == codec.MaxHaves }, "the highest text arrives")
	b.setPolicy(&fakePolicy{Number: codec.MaxHaves + 1, Keys: keys})
	eventually(t, func() bool { return a.Rights().Serial() == codec.MaxHaves+1 }, "the next one goes the other way")
}
