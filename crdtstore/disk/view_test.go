package disk

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

// A view uses its cursors again, and steps to keys that are near. Whatever was scanned before, a scan must find the rows of a sorted list.
func TestScansDoNotDependOnEarlierOnes(t *testing.T) {
	testkit.Slow(t)
	db := openTestBadger(t, t.TempDir())
	defer db.Close() //nolint:errcheck // the test is over
	held := map[string]bool{}
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		key := func(n int) string { return fmt.Sprintf("k%03d", n) }
		rows := NewRows()
		for range 200 {
			if k := key(rng.IntN(300)); rng.IntN(3) == 0 {
				rows.Delete([]byte(k))
				delete(held, k)
			} else {
				rows.Set([]byte(k), nil)
				held[k] = true
			}
		}
		if err := db.Commit(rows); err != nil {
			t.Fatal(err)
		}
		all, v, at := slices.Sorted(maps.Keys(held)), db.View(), 150
		for range 2000 {
			at = (at + 300 + []int{0, 1, -1, 2, -2, 9, -9, 70, -70}[rng.IntN(9)]) % 300
			s := scan{prefix: key(at)[:1+rng.IntN(4)], down: rng.IntN(2) == 0, most: 1 + rng.IntN(12)}
			if rng.IntN(2) == 0 {
				s.start = []byte(key(at))
			}
			if got, want := s.of(t, v), s.in(all); !slices.Equal(got, want) {
				t.Fatalf("seed %d, %+v: got %v, want %v", seed, s, got, want)
			}
		}
		v.Close()
	}
}

// scan is a call of Scan that ends after some rows.
type scan struct {
	prefix string
	start  []byte
	down   bool
	most   int
}

func (s scan) of(t *testing.T, v View) (keys []string) {
	err := v.Scan([]byte(s.prefix), s.start, s.down, func(k, _ []byte) (bool, error) {
		keys = append(keys, string(k))
		return len(keys) < s.most, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func (s scan) in(sorted []string) (keys []string) {
	for _, k := range sorted {
		started := s.start == nil || k == string(s.start) || k < string(s.start) == s.down
		if started && strings.HasPrefix(k, s.prefix) {
			keys = append(keys, k)
		}
	}
	if s.down {
		slices.Reverse(keys)
	}
	return keys[:min(len(keys), s.most)]
}
