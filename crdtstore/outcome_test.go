package crdtstore

import (
	"context"
	"fmt"
	"testing"

	"syncagent/internal/record"
)

// Why a path shows less than before can be told: others deleted or replaced it, the policy took the right to read it, its
// author may not write there any more, or it is on its way.
func TestOutcome(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	apply := func(rules ...string) {
		t.Helper()
		p := n.policy(hosts, append([]string{"a peer", "b peer", "c peer", "a / read"}, rules...)...)
		a.apply(p)
		b.apply(p)
	}
	apply("a / write", "b / read")
	versions := map[string]record.Version{}
	for _, path := range []string{"/x/kept", "/x/replaced", "/x/deleted"} {
		versions[path] = a.put(path, "one")
	}
	a.put("/x/replaced", "two")
	if _, err := a.Write(context.Background(), []Op{{Path: "/x/deleted", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	b.pull(a)
	want := func(when string, reads bool, want map[string]Outcome) {
		t.Helper()
		snap, err := b.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		defer snap.Close()
		for path, outcome := range want {
			if got, err := snap.Outcome(path, versions[path], reads); got != outcome || err != nil {
				t.Errorf("%s: %s: %d, %v, want %d", when, path, got, err, outcome)
			}
		}
	}
	versions["/x/late"] = record.Version{HLC: versions["/x/kept"].HLC + 1<<30}
	want("readable", true, map[string]Outcome{
		"/x/replaced": OutcomeReplaced, "/x/deleted": OutcomeReplaced, "/x/late": OutcomePending, "/x/never": OutcomeNone,
	})
	want("not for the caller", false, map[string]Outcome{"/x/kept": OutcomeWithdrawn})
	apply("a / write")
	withdrawn := map[string]Outcome{"/x/kept": OutcomeWithdrawn, "/x/replaced": OutcomeWithdrawn, "/x/deleted": OutcomeWithdrawn, "/x/never": OutcomeWithdrawn}
	want("withdrawn", true, withdrawn)
	b.handOver(a)
	apply("a / write", "b / read")
	if got := b.get("/x/kept"); got != "-" {
		t.Fatalf("b kept %q without a right to it", got)
	}
	want("the right is back, the values are not", true, map[string]Outcome{"/x/kept": OutcomePending, "/x/replaced": OutcomePending, "/x/deleted": OutcomeReplaced})
	versions["/x/kept"], versions["/x/deleted"] = record.Version{}, record.Version{}
	want("of any version", true, map[string]Outcome{"/x/kept": OutcomePending, "/x/deleted": OutcomeReplaced})
	b.fetch(a)
	want("the entries are back", true, map[string]Outcome{"/x/replaced": OutcomeReplaced, "/x/deleted": OutcomeReplaced})
	apply("b / read", fmt.Sprintf("revoke %s", record.KeyOf(testKey("a"))))
	want("its author is revoked", true, map[string]Outcome{"/x/kept": OutcomeReplaced, "/x/replaced": OutcomeReplaced})
}

// What a revoked author wrote does not count, whether or not it may be read.
func TestOutcomeOfAVoidedVersion(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, b := n.start("a", nil), n.start("b", nil)
	p := n.policy(hosts, "group @hosts a b", "@hosts peer", "@hosts / rw")
	a.apply(p)
	b.apply(p)
	v := a.put("/x", "one")
	b.pull(a)
	b.apply(n.policy(hosts, "group @hosts a b", "@hosts peer", "b /y rw"))
	snap, err := b.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	if got, err := snap.Outcome("/x", v, true); got != OutcomeReplaced || err != nil {
		t.Errorf("%d, %v", got, err)
	}
}
