package p2p

import (
	"fmt"
	"slices"
	"testing"

	"syncagent/crdtstore/record"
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
	was := b.node.sessions[a.self.PeerID()]
	was.cancel()
	s := newSession(was.key, bootstrap)
	s.cancel = func() {}
	b.node.sessions[was.id] = s
	b.node.mu.Unlock()
	a.publish([]byte("v"), "/x")
	eventually(t, func() bool {
		now := b.node.session(a.self.PeerID())
		return now != nil && now != s && now.role == member && equal(a, b)()
	}, "a new session as a member")
}

// TestOldestTextCounts: any text may be the only one that revokes a key, however many there are.
func TestOldestTextCounts(t *testing.T) {
	r := newFake(testKey(t), nil)
	for i := range codec.MaxHaves + 1 {
		r.texts = append(r.texts, fmt.Append(nil, i))
	}
	all := newPolicyExchange(&Node{replica: r}).texts()
	r.texts = r.texts[:codec.MaxHaves]
	if newPolicyExchange(&Node{replica: r}).texts() == all {
		t.Error("a member without the oldest text has the same digest")
	}
}

// revoking is a replica whose policy is of the same text for ever, while other texts revoke members.
type revoking struct{ *fakeReplica }

type sameText struct{ record.Rights }

func (r revoking) Rights() record.Rights { return sameText{r.fakeReplica.Rights()} }
func (sameText) Hash() [32]byte          { return [32]byte{1} }

func TestHostThatAnOlderPolicyRevokesIsNotDialled(t *testing.T) {
	n, err := New(Options{Key: testKey(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close() //nolint:errcheck // nothing ran
	b, c := record.KeyOf(testKey(t)), record.KeyOf(testKey(t))
	r := newFake(testKey(t), &fakePolicy{Number: 1, Keys: []record.PublicKey{b, c}})
	n.replica, r.node = revoking{r}, n
	d := &attempts{states: map[string]*dialState{}}
	n.dialer.wanted(d)
	r.setPolicy(&fakePolicy{Number: 2, Keys: []record.PublicKey{b}})
	n.dialer.wanted(d)
	if !slices.Equal(d.picked, []record.PublicKey{b}) {
		t.Errorf("%d hosts are dialled, want 1", len(d.picked))
	}
}
