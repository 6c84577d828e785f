package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

func version(n int) record.Version {
	return record.Version{HLC: record.HLC(n), Write: record.ID{byte(n)}}
}

func TestDecide(t *testing.T) {
	t.Parallel()
	v1, v2 := version(1), version(2)
	file := OnDisk{Kind: Regular, SameAsBase: true, AttrsOK: true}
	edited := OnDisk{Kind: Regular, AttrsOK: true}
	chmodded := OnDisk{Kind: Regular, SameAsBase: true}
	wanted := func(v record.Version, i Item) Item { i.HasDesired, i.Desired.Version = true, v; return i }
	based := func(v record.Version, i Item) Item { i.HasBase, i.Base.Version = true, v; return i }
	for _, c := range []struct {
		name string
		item Item
		want action
	}{
		{"new", wanted(v1, Item{}), write},
		{"as it should be", wanted(v1, based(v1, Item{OnDisk: file})), nothing},
		{"newer version", wanted(v2, based(v1, Item{OnDisk: file})), write},
		{"older version, after a revocation", wanted(v1, based(v2, Item{OnDisk: file})), write},
		{"edited", wanted(v1, based(v1, Item{OnDisk: edited})), write},
		{"other mode", wanted(v1, based(v1, Item{OnDisk: chmodded})), write},
		{"deleted on disk", wanted(v1, based(v1, Item{})), write},
		{"replaced by a link", wanted(v1, based(v1, Item{OnDisk: OnDisk{Kind: Other}})), write},
		{"there before us", wanted(v1, Item{OnDisk: edited}), write},
		{"no longer wanted", based(v1, Item{OnDisk: file}), remove},
		{"no longer wanted, edited", based(v1, Item{OnDisk: edited}), remove},
		{"no longer wanted, a link now", based(v1, Item{OnDisk: OnDisk{Kind: Other}}), remove},
		{"no longer wanted, gone", based(v1, Item{}), forget},
		{"no longer wanted, a directory now", based(v1, Item{OnDisk: OnDisk{Kind: Directory}}), forget},
		{"foreign file", Item{OnDisk: edited}, nothing},
		{"foreign directory", Item{OnDisk: OnDisk{Kind: Directory}}, nothing},
		{"foreign link", Item{OnDisk: OnDisk{Kind: Other}}, nothing},
		{"nothing at all", Item{}, nothing},
	} {
		if got := decidePull(c.item, true); got != c.want {
			t.Errorf("%s: action %d, want %d", c.name, got, c.want)
		}
	}
}

func TestTooManyRemovalsAreHeld(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		removals, owned int
		share           float64
		held            bool
	}{
		{20, 20, 0.5, false},
		{21, 21, 0.5, true},
		{21, 42, 0.5, false},
		{22, 42, 0.5, true},
		{1000, 1000, 1, false},
		{500, 10000, 0.01, true},
		{100, 10000, 0.01, false},
	} {
		var items []Item
		for n := range c.removals {
			items = append(items, Item{Path: fmt.Sprint(n), HasBase: true, Base: Base{Version: version(1)}, OnDisk: OnDisk{Kind: Regular}})
		}
		items = append(items, Item{Path: "new", HasDesired: true})
		p := Make(slices.Values(items), Rules{Owned: c.owned, MaxDelete: c.share})
		if got := len(p.Held) == c.removals; got != c.held || len(p.Held)+len(p.Remove) != c.removals {
			t.Errorf("%d of %d at %v: held %d, removed %d", c.removals, c.owned, c.share, len(p.Held), len(p.Remove))
		}
		if len(p.Write) != 1 {
			t.Errorf("a held removal stopped a write")
		}
	}
}

func TestPlanOrdersRemovalsThatAreInTheWay(t *testing.T) {
	t.Parallel()
	gone := func(path string) Item {
		return Item{Path: path, HasBase: true, Base: Base{Version: version(1)}, OnDisk: OnDisk{Kind: Regular}}
	}
	items := []Item{
		gone("file"), {Path: "file/below", HasDesired: true}, // file becomes directory
		gone("dir/x"), gone("dir/y/z"), {Path: "dir", HasDesired: true}, // directory becomes file
		gone("directory"), gone("other"),
	}
	p := Make(slices.Values(items), Rules{Owned: 100, MaxDelete: 0.5})
	paths := func(items []Item) (out []string) {
		for _, i := range items {
			out = append(out, i.Path)
		}
		return out
	}
	if got, want := paths(p.RemoveFirst), []string{"file", "dir/x", "dir/y/z"}; !slices.Equal(got, want) {
		t.Errorf("clear %v, want %v", got, want)
	}
	if got, want := paths(p.Remove), []string{"directory", "other"}; !slices.Equal(got, want) {
		t.Errorf("remove %v, want %v", got, want)
	}
}

func TestChunksNeverSplitAWrite(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		var items []Item
		for n := range r.IntN(20) {
			for range 1 + r.IntN(12) {
				items = append(items, Item{Path: fmt.Sprint(len(items)), HasDesired: true, Desired: Desired{Version: version(n + 1)}})
			}
		}
		size := 1 + r.IntN(10)
		seen, last := 0, record.ID{}
		for c := range Chunks(items, size) {
			if c[0].Desired.Version.Write == last {
				t.Fatalf("seed %d: a write is split", seed)
			}
			last = c[len(c)-1].Desired.Version.Write
			seen += len(c)
			if len(c) < size && seen < len(items) {
				t.Fatalf("seed %d: a chunk of %d, want at least %d", seed, len(c), size)
			}
		}
		if seen != len(items) {
			t.Fatalf("seed %d: %d items in chunks, want %d", seed, seen, len(items))
		}
	}
}

func TestDecideAboutFoundFiles(t *testing.T) {
	t.Parallel()
	same := OnDisk{Kind: Regular, SameAsBase: true, AttrsOK: true}
	shown := func(i Item) Item { i.HasDesired, i.Desired.Version = true, version(1); return i }
	for _, c := range []struct {
		name       string
		item       Item
		pull, both action
	}{
		{"the source shows another one", shown(Item{OnDisk: same}), write, write},
		{"the source is being filled", shown(Item{OnDisk: same, Absence: Late}), await, await},
		{"the source is being filled, and shows nothing", Item{OnDisk: same, Absence: Late}, await, await},
		{"deleted by others", Item{OnDisk: same}, retain, retain},
		{"not to be read", Item{OnDisk: same, Absence: Withdrawn}, retain, retain},
		{"nobody else has heard of it", Item{OnDisk: same, Absence: Never}, release, push},
		{"edited since, while the source is filled", Item{OnDisk: OnDisk{Kind: Regular}, Absence: Late}, await, await},
		{"removed since", Item{}, forget, forget},
	} {
		c.item.Path, c.item.HasBase = "a", true
		for mode, want := range map[Direction]action{Pull: c.pull, Both: c.both} {
			if got := (&Rules{Direction: mode, RestoreDrift: true}).decide(c.item); got != want {
				t.Errorf("%s: direction %d: action %d, want %d", c.name, mode, got, want)
			}
		}
	}
}

func TestLocalChangesSettleTogether(t *testing.T) {
	t.Parallel()
	gone := Item{Path: "gone", HasBase: true, HasDesired: true}
	edited := Item{Path: "edited", OnDisk: OnDisk{Kind: Regular}}
	fresh := func(i Item) Item { i.Path, i.RecentlyModified = "fresh "+i.Path, true; return i }
	open := func(i Item) Item { i.Path = "open " + i.Path; return i }
	long := func(i Item) Item { i.Path, i.Waited = "long "+i.Path, MaxSettling; return i }
	for _, c := range []struct {
		name  string
		items []Item
		waits string
	}{
		{"a settled file", []Item{edited}, ""},
		{"a settled file waits for a fresh one", []Item{edited, fresh(edited)}, "edited fresh edited"},
		{"and for one that is open", []Item{edited, open(edited)}, "edited open edited"},
		{"a file that is missing since just now", []Item{fresh(gone)}, "fresh gone"},
		{"settled, all of them", []Item{edited, gone}, ""},
		{"a missing file waits for a fresh one", []Item{gone, fresh(edited)}, "fresh edited gone"},
		{"a settled file waits with a missing one", []Item{edited, fresh(gone)}, "edited fresh gone"},
		{"not for ever", []Item{long(edited), gone, fresh(edited), open(gone)}, "fresh edited"},
		{"nor for a file that never comes to rest", []Item{edited, gone, long(fresh(edited)), long(open(edited))}, "long fresh edited long open edited"},
	} {
		rules := Rules{Direction: Push, MaxDelete: 1, BeingWritten: func(i Item) bool { return i.OnDisk.Kind == Regular && strings.Contains(i.Path, "open") }}
		p := Make(slices.Values(c.items), rules)
		var waits []string
		for _, i := range p.Settling {
			waits = append(waits, i.Path)
		}
		slices.Sort(waits)
		if got := strings.Join(waits, " "); got != c.waits || len(p.Push)+len(p.Delete)+len(p.Settling) != len(c.items) {
			t.Errorf("%s: %q wait, want %q", c.name, got, c.waits)
		}
	}
}

func TestTruncatedFileNeitherHoldsNorHurriesOthers(t *testing.T) {
	t.Parallel()
	file := OnDisk{Kind: Regular}
	truncated := Item{Path: "truncated", OnDisk: file, Waited: MaxSettling}
	settled, fresh := Item{Path: "settled", OnDisk: file}, Item{Path: "fresh", OnDisk: file, RecentlyModified: true}
	rules := Rules{Direction: Push, StaysOpen: func(i Item) bool { return i.Path == truncated.Path && !i.RecentlyModified }}
	if p := Make(slices.Values([]Item{truncated, settled}), rules); len(p.Open) != 1 || !slices.Equal(Paths(p.Push), []string{"settled"}) {
		t.Errorf("beside a settled file: %v are published, %v truncated", Paths(p.Push), Paths(p.Open))
	}
	if p := Make(slices.Values([]Item{truncated, settled, fresh}), rules); len(p.Push) != 0 {
		t.Errorf("beside a fresh file: %v are published", Paths(p.Push))
	}
}
