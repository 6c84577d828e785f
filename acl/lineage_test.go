package acl

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// child returns the next text after parent, made on an agent. It merges the forks in merged.
func child(t testing.TB, parent *Signed, agent, text string, merged, open []*Signed) *Signed {
	t.Helper()
	body := SetHeader([]byte(fill(text)), testNetwork, parent.Serial+1)
	s, err := ParseSigned(Sign(SetLineage(body, NextLineage(parent, parent.Serial+1, agent, merged, open)), testNetwork, private("admin")))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func kept(texts []*Signed) []*Signed {
	k := Keeper{Network: testNetwork}
	sorted := slices.CompactFunc(slices.SortedFunc(slices.Values(texts), Descending), func(a, b *Signed) bool { return a.Hash == b.Hash })
	return slices.DeleteFunc(sorted, func(s *Signed) bool { return !k.Keeps(s) })
}

// Three agents change the policy, meet and merge at random, and keep only what Keeper says. The model remembers all ancestors.
func TestForksAreFoundWithoutTheTextsBetween(t *testing.T) {
	testkit.Slow(t)
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 0))
		first := signed(t, 1, "")
		ancestors := map[*Signed]map[*Signed]bool{first: {first: true}}
		agents := [][]*Signed{{first}, {first}, {first}}
		for step := range 40 {
			i, j := r.IntN(3), r.IntN(3)
			for n := range 1 + 14*(r.IntN(6)/5) { // now and then more changes than are kept
				parent := agents[i][0]
				var merged []*Signed
				open := Forks(parent, agents[i])
				if r.IntN(4) == 0 {
					merged, open = open, nil
				}
				s := child(t, parent, fmt.Sprint(i), fmt.Sprintln("#", step, n), merged, open)
				ancestors[s] = map[*Signed]bool{s: true}
				for _, from := range append(merged, parent) {
					maps.Copy(ancestors[s], ancestors[from])
				}
				agents[i] = kept(append(agents[i], s))
			}
			both := slices.Concat(agents[i], agents[j])
			agents[j] = kept(both)
			in := agents[j][0]
			forks := Forks(in, agents[j])
			for _, s := range both {
				if got := in.Descends(s); got != ancestors[in][s] {
					t.Fatalf("seed %d, step %d: descends is %v for\n%s\nand\n%s", seed, step, got, in.Text, s.Text)
				}
				if !in.Descends(s) && !slices.ContainsFunc(forks, func(fork *Signed) bool { return ancestors[fork][s] }) {
					t.Fatalf("seed %d, step %d: no fork has the changes of\n%s", seed, step, s.Text)
				}
			}
		}
	}
}

func TestHistoryStaysShortAndKeepsAnOpenFork(t *testing.T) {
	first := signed(t, 1, "")
	fork := child(t, first, "cut off", "# lost", nil, nil)
	plain, forked := first, first
	for run := range 3 * maxBranches {
		plain = child(t, plain, fmt.Sprint(run), "", nil, nil)
		forked = child(t, forked, fmt.Sprint(run), "", nil, []*Signed{fork})
	}
	if n := len(plain.File.lineage.history); n > maxBranches+1 || !plain.Descends(first) {
		t.Errorf("%d entries in\n%s", n, plain.Text)
	}
	if forked.Descends(fork) {
		t.Errorf("the fork counts as merged:\n%s", forked.Text)
	}
}

func TestCopyByAnEarlierReleaseHasNoParent(t *testing.T) {
	s := child(t, signed(t, 1, ""), "a", "# parent company first\n", nil, nil)
	if s.File.Lineage() == nil {
		t.Fatalf("no parent:\n%s", s.Text)
	}
	if f := mustParse(t, strings.Replace(string(s.Text), "serial   2", "serial   3", 1)); f.Lineage() != nil {
		t.Error("the comments of another text count")
	}
	if f := mustParse(t, strings.Replace(string(s.Text), "*:1", "*:99", 1)); f.Lineage() != nil {
		t.Error("a history that reaches into the future counts")
	}
	if text := SetHeader(s.Text, testNetwork, 3); bytes.Contains(text, []byte("history")) || !bytes.Contains(text, []byte("company")) {
		t.Errorf("SetHeader gives\n%s", text)
	}
}

func TestFreshTextReplacesAnyPolicyButHidesNoFork(t *testing.T) {
	one := signed(t, 1, "")
	seen, unseen := child(t, one, "a", "", nil, nil), child(t, one, "b", "# elsewhere", nil, nil)
	text := SetLineage([]byte(header(9)), FreshLineage(9, "c", []*Signed{seen}, nil))
	fresh, err := ParseSigned(Sign(text, testNetwork, private("admin")))
	if err != nil {
		t.Fatal(err)
	}
	if forks := Forks(fresh, []*Signed{one, seen, unseen}); !fresh.Follows(unseen) || !slices.Equal(forks, []*Signed{unseen}) {
		t.Errorf("%d forks of\n%s", len(forks), text)
	}
}

func TestFollows(t *testing.T) {
	one := signed(t, 1, "")
	two := child(t, one, "a", "", nil, nil)
	three := child(t, two, "a", "", nil, nil)
	twin := child(t, one, "a", "# other", nil, nil)
	for name, c := range map[string]struct {
		text, inForce *Signed
		want          bool
	}{
		"its parent": {two, one, true}, "itself": {two, two, true}, "an earlier ancestor": {three, one, true}, "no policy": {two, nil, true},
		"without a parent": {signed(t, 9, ""), three, true}, "its twin": {twin, two, false}, "a later text": {twin, three, false},
		"its parent's twin": {three, twin, false},
	} {
		if got := c.text.Follows(c.inForce); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestKeeperKeepsWhatAStolenKeyCannotReplace(t *testing.T) {
	texts := []*Signed{signed(t, 1, ""), signed(t, 2, "revoke $x\n"), signed(t, 3, "revoke $y\n"), signed(t, 4, "revoke $y\n")}
	for serial := 5; serial < 30; serial++ {
		s, err := ParseSigned(Sign([]byte(header(serial)+fill("revoke $x\nrevoke $y\n")), testNetwork, private("thief")))
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, s)
	}
	var serials []uint64
	for _, s := range kept(texts)[recentTexts-1:] {
		serials = append(serials, s.Serial)
	}
	if want := []uint64{19, 4, 2}; !slices.Equal(serials, want) {
		t.Errorf("the last texts that are kept: %v, want %v", serials, want)
	}
}

func TestLastingLinesOfAForkCount(t *testing.T) {
	const rules = "identity a $a\nidentity gone $gone\ngroup @g a gone\n@g peer\n@g / rw\n"
	planted, reviewed, late := version(1, "planted", 0), version(2, "reviewed", 0), version(3, "late", 0)
	unreviewed := "identity ci $ci\nkeep " + planted.String() + "\n"
	first := signed(t, 1, rules+unreviewed)
	fork := child(t, first, "b", rules+"retired $gone 2026-01-01T00:00:00Z\nrevoke $ci\nkeep "+reviewed.String()+
		"\nidentity short $short\ngroup @g short\nretired $short 2026-01-01T00:00:00Z\n", nil, nil)
	in := child(t, child(t, first, "a", rules+unreviewed, nil, nil), "a", rules+unreviewed, nil, nil)
	p, tags := Compile(testNetwork, in, []*Signed{first, fork, in}), testNetwork.Tags("/x")
	told, err := ParseWithGuests(in.Text, p.Implied())
	if err != nil {
		t.Fatal(err)
	}
	for what, ok := range map[string]bool{
		"the retired host is out":                        !p.Member(key("gone")) && p.Member(key("a")),
		"what it wrote stays":                            p.Allowed(key("gone"), tags, late),
		"so for a host that only the fork has":           p.Allowed(key("short"), tags, late) && !p.Member(key("short")),
		"the reviewed version stays":                     p.Allowed(key("ci"), tags, reviewed),
		"what was kept before the revocation is void":    !p.Allowed(key("ci"), tags, planted),
		"the agent's lines tell commands who is out now": !CompileFile(testNetwork, told).Live(key("gone")) && CompileFile(testNetwork, told).Revoked(key("ci")),
	} {
		if !ok {
			t.Error("not true:", what)
		}
	}
}
