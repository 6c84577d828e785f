package template

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

// countingStore counts the lists that renderings read.
type countingStore struct {
	historyStore
	lists *int
}

func (s countingStore) View(_ context.Context, fn func(Reader) error) (string, error) {
	return "", fn(s)
}

func (s countingStore) Get(path string) (Value, bool, error) { return fakeReader(s.now).Get(path) }

func (s countingStore) List(prefix string, texts bool, fn func(Value) error) error {
	*s.lists++
	return fakeReader(s.now).List(prefix, texts, fn)
}

func TestManySuspectsTakeFewRenderings(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const many, few = 60, 20
	r := newRestarted(t, false)
	r.edit(`{{ range ls "web" }}{{ key (print "zone/" .Value) }}{{ end }}`)
	store := countingStore{r.store, new(int)}
	s := NewSource(store, r.o)
	want := func(when string, backends int) {
		t.Helper()
		*store.lists = 0
		_, _ = s.Render(t.Context())
		if got := len(s.latest().Text); got != backends || *store.lists > few {
			t.Fatalf("%s: %d backends after %d renderings, want %d after %d at most", when, got, *store.lists, backends, few)
		}
	}
	store.leaseWith("/zone/here", "h")
	want("at first", 0)
	store.leaseWith("/web/typo", "nowhere")
	for n := range many {
		store.leaseWith(fmt.Sprint("/web/good", n), "here")
	}
	want("beside a typo", many)
	for n := range many {
		store.leaseWith(fmt.Sprint("/web/early", n), "there")
		want("with one more that fails", many)
	}
	store.leaseWith("/web/new", "here")
	want("behind all that fail", many+1)
	store.leaseWith("/zone/there", "t")
	_, _ = s.Render(t.Context())
	want("when only the typo fails", 2*many+1)
}

func TestRenewalOfAValueThatStaysOutRendersNothing(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ range ls "web" }}{{ parseInt .Value }}{{ end }}`)
	r.store.leaseWith("/web/a", "1")
	r.want("1", "")
	r.store.leaseWith("/web/a", "1O")
	s := NewSource(r.store, r.o)
	_, _ = s.Render(t.Context())
	s.latest().cursor = strings.Repeat("x", len(r.store.log))
	r.store.renew("/web/a")
	untouched := errors.New("the watch has passed the renewal")
	_, err := s.changed(t.Context(), s.latest(), func(mirror.Change) error { return untouched })
	if !errors.Is(err, untouched) || !s.expiring.renewed["/web/a"].IsZero() {
		t.Errorf("got %v, and the earlier value was renewed at %v", err, s.expiring.renewed["/web/a"])
	}
}

func TestValueThatRepairsOneOfManyCulpritsIsUsed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, reads, below string }{
		{name: "key", reads: `{{ key (print "zone/" .Value) | parseInt }}`},
		{name: "list", reads: `{{ range safeLs (print "zone/" .Value) }}{{ parseInt .Value }}{{ end }}`, below: "/n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			const culprits = 10 * retriedCulprits
			r := newRestarted(t, false)
			r.edit(`[{{ range ls "web" }}{{ $zone := parseInt .Value }}` + c.reads + `{{ end }}]`)
			r.want("[]", "")
			r.store.leaseWith("/web/-first", "typo") // a rendering with all backends ends here
			for n := range culprits {
				r.store.leaseWith(fmt.Sprint("/web/", n), fmt.Sprint(n))
			}
			s := NewSource(r.store, r.o)
			_, _ = s.Render(t.Context())
			path := fmt.Sprint("/zone/", culprits/2, c.below)
			watched := slices.ContainsFunc(s.UsedPaths(), func(prefix string) bool { return record.Covers(prefix, path) })
			if _, _, uses := s.Uses(path); !uses || !watched {
				t.Fatalf("%s is used: %v, watched: %v", path, uses, watched)
			}
			for _, put := range []struct{ value, text string }{{"typo", "[]"}, {"7", "[7]"}} {
				r.store.write(path, put.value)
				v := r.store.now[path].Version
				early := s.AwaitsRepair(path, v)
				_, _ = s.Render(t.Context())
				text, awaits := string(s.latest().Text), s.AwaitsRepair(path, v)
				if early || text != put.text || awaits != (put.value == "typo") {
					t.Fatalf("%q gives %q; it awaits a repair: %v, and before it was rendered: %v", put.value, text, awaits, early)
				}
			}
		})
	}
}

// slowStore takes a second for each list.
type slowStore struct{ countingStore }

func (s slowStore) View(_ context.Context, fn func(Reader) error) (string, error) {
	return strings.Repeat("x", len(s.log)), fn(s)
}

func (s slowStore) List(prefix string, texts bool, fn func(Value) error) error {
	time.Sleep(time.Second)
	return s.countingStore.List(prefix, texts, fn)
}

func TestSearchThatRanOutOfTimeContinuesSoon(t *testing.T) {
	r := newRestarted(t, false)
	r.edit(`{{ range ls "web" }}{{ parseInt .Value }}{{ end }}`)
	synctest.Test(t, func(t *testing.T) {
		r.t, r.store = t, historyStore{newFakeStore()}
		r.want("", "")
		for n := range 12 {
			r.store.leaseWith(fmt.Sprint("/web/typo", n), "1O")
		}
		r.store.leaseWith("/web/good", "1")
		s := NewSource(slowStore{countingStore{r.store, new(int)}}, r.o)
		if _, _ = s.Render(t.Context()); len(s.latest().Text) > 0 {
			t.Fatal("the search has reached the last suspect at once")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*maxTime)
		defer cancel()
		_ = s.Watch(ctx, "", "", func(mirror.Change) error { return nil })
		if text := string(s.latest().Text); text != "1" {
			t.Errorf("got %q", text)
		}
	})
}
