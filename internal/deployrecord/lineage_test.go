package deployrecord

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// id returns the ID of a commit that a letter stands for.
func id(letter rune) string { return fmt.Sprintf("%040x", letter)[38:] + strings.Repeat("0", 38) }

// at returns a checkout from its commit and the ancestors that it has: "cba" is at c, and "c" is a shallow clone of it.
func at(history string) (c Checkout) {
	for n, letter := range history {
		if n == 0 {
			c.Commit = id(letter)
		} else {
			c.Ancestors = append(c.Ancestors, id(letter))
		}
	}
	return c
}

func (c Checkout) of(root, origin string, prefixes ...string) Checkout {
	c.Repository = Repository{root, origin}
	for _, prefix := range prefixes {
		c.Selects = append(c.Selects, Selection{Prefix: prefix})
	}
	return c
}

func (c Checkout) fetched(history string) Checkout {
	other := at(history)
	c.Deployed = append([]string{other.Commit}, other.Ancestors...)
	return c
}

// deployed returns the latest record after some runs.
func deployed(runs ...Checkout) (r Record) {
	for n, c := range runs {
		r = Record{Run: fmt.Sprint(n), Commit: c.Commit, Selects: c.Selects, Lineage: r.Next(c)}
	}
	return r
}

func TestRelate(t *testing.T) {
	for _, c := range []struct {
		name   string
		latest Record
		next   Checkout
		want   Relation
	}{
		{"first run", deployed(), at("a"), Unknown},
		{"no checkout", deployed(at("ba")), at(""), Unknown},
		{"repeated", deployed(at("a"), at("ba")), at("ba"), Same},
		{"next commit, or a revert", deployed(at("ba")), at("cba"), Ahead},
		{"ancestor that was never deployed", deployed(at("cba")), at("ba"), Behind},
		{"shallow clone of an ancestor", deployed(at("cba")), at("a"), Behind},
		{"shallow clone that is ahead", deployed(at("ba")), at("d"), Beside},
		{"earlier deploy of a shallow clone", deployed(at("a"), at("c"), at("e")), at("a"), Behind},
		{"ancestor that only an earlier run knew", deployed(at("ba"), at("e")), at("a"), Behind},
		{"ancestor that only the checkout knows", deployed(at("e")), at("ba").fetched("edcba"), Behind},
		{"squashed branch", deployed(at("gfa")), at("sa"), Beside},
		{"branch after its squash", deployed(at("gfa"), at("sa")), at("gfa"), Behind},
		{"merge of an earlier deploy", deployed(at("fa"), at("ba")), at("mbfa"), Ahead},
		{"same commit after a run from no checkout", deployed(at("ba"), at("")), at("ba"), Same},
		{"older commit after a run from no checkout", deployed(at("ba"), at("")), at("a"), Behind},
		{"forward again after a rollback", deployed(at("a"), at("b"), at("c"), at("dcba"), at("b")), at("c"), Beside},
		{"further back after a rollback", deployed(at("a"), at("b"), at("c"), at("b")), at("a"), Behind},

		{"other root", deployed(at("ba").of("a", "")), at("yx").of("x", ""), Foreign},
		{"other root, known from an earlier run", deployed(at("a").of("a", ""), at("c")), at("x").of("x", ""), Foreign},
		{"rewritten history", deployed(at("ba").of("a", "here")), at("x").of("x", "here"), Beside},
		{"fork", deployed(at("ba").of("a", "here", "/web")), at("xa").of("", "there", "/db"), Beside},
		{"shallow clones of two repositories", deployed(at("b").of("", "here", "/web")), at("y").of("", "there", "/db"), Foreign},
		{"shallow clone of a renamed repository", deployed(at("b").of("", "here", "/web")), at("d").of("", "there", "/web"), Beside},
		{"the same without directories", deployed(at("b").of("", "here")), at("d").of("", "there"), Beside},
	} {
		if got := c.latest.Relate(c.next); got != c.want {
			t.Errorf("%s: relation %d, want %d", c.name, got, c.want)
		}
	}
}

func TestRecordDoesNotGrowWithAge(t *testing.T) {
	commit := func(n int) string { return fmt.Sprintf("%016x%024x", n, 0) }
	var r Record
	var sizes []int
	for n := 1; n <= 1200; n++ {
		r = Record{Run: fmt.Sprintf("%04d", n), Lineage: r.Next(Checkout{Commit: commit(2 * n), Ancestors: []string{commit(2*n - 1)}})}
		if n == 1100 || n == 1200 {
			value, err := r.Encode()
			if err != nil {
				t.Fatal(err)
			}
			sizes = append(sizes, len(value))
		}
	}
	if sizes[0] != sizes[1] || sizes[0] > 64<<10 {
		t.Errorf("sizes %v", sizes)
	}
	if r.Relate(Checkout{Commit: commit(2 * 200)}) != Behind || !slices.Contains(r.Lineage.Ancestors, short(commit(2399))) {
		t.Error("the record has forgotten a commit within its limits")
	}
}

func TestFollows(t *testing.T) {
	r := deployed(at("a"), at(""), at("ba"))
	for run, want := range map[string]bool{"0": true, "1": true, "2": true, "3": false} {
		if r.Follows(run) != want {
			t.Errorf("follows run %s: want %v", run, want)
		}
	}
}
