package desired

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/filter"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

func TestRelativeAndAbsolute(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ prefix, path, rel string }{
		{"/", "/a/b", "a/b"}, {"/p", "/p/a", "a"}, {"/p/q", "/p/q/a/b", "a/b"}, {"/p", "/p", ""},
	} {
		w := New(c.prefix, &filter.Filter{})
		if got := w.Relative(c.path); got != c.rel {
			t.Errorf("%s below %s is %q, want %q", c.path, c.prefix, got, c.rel)
		}
		if c.rel != "" && w.Absolute(c.rel) != c.path {
			t.Errorf("%s at %s is %q, want %q", c.rel, c.prefix, w.Absolute(c.rel), c.path)
		}
	}
}

func TestReservedAndForeignPathsAreIgnored(t *testing.T) {
	t.Parallel()
	w := New("/", &filter.Filter{})
	w.Put("/.sys/policy", plan.Desired{}, func(string) {})
	p := New("/p", &filter.Filter{})
	p.Put("/px", plan.Desired{}, func(string) {})
	if len(w.Files)+len(w.Refused)+len(p.Files)+len(p.Refused) != 0 {
		t.Error("a path was taken that is not the mirror's")
	}
}

// Whatever the order of changes, a path is a file if and only if it is shown and nothing shown is below it; and every
// path whose absence changed was called dirty.
func TestDirectoryWinsWhateverTheOrder(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	names := []string{"a", "a/b", "a/b/c", "a/c", "b", "b/a", "b/a/.syncagent", "c"}
	for range 300 {
		w := New("/p", &filter.Filter{})
		shown := map[string]bool{}
		for range 30 {
			before := effective(w, names)
			dirty := map[string]bool{}
			n := names[r.IntN(len(names))]
			if r.IntN(2) == 0 {
				w.Put("/p/"+n, plan.Desired{}, func(p string) { dirty[p] = true })
				shown[n] = true
			} else {
				w.Remove("/p/"+n, func(p string) { dirty[p] = true })
				delete(shown, n)
			}
			after := effective(w, names)
			for _, p := range names {
				want := shown[p] && layout.CheckName(p) == ""
				for q := range shown {
					want = want && !(strings.HasPrefix(q, p+"/") && layout.CheckName(q) == "")
				}
				if after[p] != want {
					t.Fatalf("seed %d: with %v: %s is a file: %v, want %v", seed, slices.Sorted(maps.Keys(shown)), p, after[p], want)
				}
				if after[p] != before[p] && !dirty[p] {
					t.Fatalf("seed %d: %s changed and is not dirty", seed, p)
				}
				if _, s := w.Shadowed[p]; s != (shown[p] && layout.CheckName(p) == "" && !want) {
					t.Fatalf("seed %d: shadowed[%s] = %v", seed, p, s)
				}
			}
		}
	}
}

func effective(w *State, names []string) map[string]bool {
	out := map[string]bool{}
	for _, n := range names {
		if _, ok := w.At(n); ok {
			out[n] = true
		}
	}
	return out
}
