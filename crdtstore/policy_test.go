package crdtstore

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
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

func TestHostOfAnInvitationThatIsGoneIsRemembered(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, _ := n.invite(1, a)
	if hosts, err := a.Uninvited(); err != nil || len(hosts) > 0 {
		t.Errorf("while the invitation stands: %v, %v", hosts, err)
	}
	a.apply(n.policy(hosts, "revoke "+record.KeyOf(testKey("invitation")).String()))
	if hosts, err := a.Uninvited(); err != nil || len(hosts) != 1 || hosts[0] != host.self {
		t.Errorf("afterwards: %v, %v", hosts, err)
	}
}

func TestStrandedValues(t *testing.T) {
	t.Parallel()
	const before = "* peer\nb /x write\nc /x read"
	retired := func(name string) string {
		return "\nretired " + record.KeyOf(testKey(name)).String() + " 2100-01-01T00:00:00Z"
	}
	for name, c := range map[string]struct {
		next    string
		holders []int // for each stranded value
	}{
		"nothing changes":                      {before, nil},
		"a typo":                               {"* peer\nb /x write\nc /y read", []int{0}},
		"the last reader leaves":               {before + retired("c"), []int{0}},
		"the author leaves":                    {before + retired("b"), []int{1}},
		"another reader, and the author stays": {"* peer\nb /x write\na /x read", []int{1}},
		"one more reader":                      {before + "\na /x read", nil},
		"another reader, and the author goes":  {"* peer\nb /x write\na /x read" + retired("b"), []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNet(t, 1)
			a, b := n.start("a", nil), n.start("b", nil)
			b.apply(n.policy(hosts, before))
			b.put("/x/key", "v")
			a.pull(b)
			next, err := acl.Parse(n.policy(hosts, c.next))
			if err != nil {
				t.Fatal(err)
			}
			snap, err := a.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			defer snap.Close()
			var holders []int
			err = snap.Stranded(t.Context(), acl.CompileFile(n.id, next), func(v StrandedValue) error {
				holders = append(holders, len(v.Holders))
				return nil
			})
			if err != nil || !slices.Equal(holders, c.holders) {
				t.Errorf("holders %v, want %v; %v", holders, c.holders, err)
			}
			listed := 0
			err = snap.StrandedOrWithdrawn(t.Context(), acl.CompileFile(n.id, next), func(StrandedValue) error { listed++; return nil })
			if err != nil || listed != 1 {
				t.Errorf("%d values may be withdrawn, want the one that this host lacks; %v", listed, err)
			}
		})
	}
}

func TestEachNewPolicyIsLoggedOnce(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	var log strings.Builder
	o := n.options("a")
	o.kv, o.chunks, o.Log = newMemKV(), newMemChunks(), slog.New(slog.NewTextHandler(&log, nil))
	a := n.run("a", o)
	text := n.openPolicy()
	for range 2 {
		if err := a.OfferPolicy(t.Context(), record.KeyOf(testKey("b")), text); err != nil {
			t.Fatal(err)
		}
	}
	want := fmt.Sprintf(`msg="new policy" serial=%d signer=%s `, a.PolicyTexts()[0].Serial, o.Admins[0])
	a.stop()
	if strings.Count(log.String(), want) != 1 {
		t.Errorf("want %s once in:\n%s", want, &log)
	}
}
