package template

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

// narrowStore denies the values and lists below /zone, unless they are allowed.
type narrowStore struct {
	countingStore
	allowed *bool
}

func (s narrowStore) View(_ context.Context, fn func(Reader) error) (string, error) { return "", fn(s) }

func (s narrowStore) Get(path string) (Value, bool, error) {
	if record.Covers("/zone", path) && !*s.allowed {
		return Value{}, false, errors.New("denied")
	}
	return s.countingStore.Get(path)
}

func (s narrowStore) List(prefix string, texts bool, fn func(Value) error) error {
	if !record.Covers("/zone", prefix) {
		return s.countingStore.List(prefix, texts, fn)
	}
	if !*s.allowed {
		return errors.New("denied")
	}
	return fakeReader(s.now).List(prefix, texts, fn)
}

func TestCulpritsWithADeniedReadTakeTurnsUntilTheRightIsBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, reads := range map[string]string{
		"list":     `{{ range ls (print "zone/" .Value) }}{{ .Value }}{{ end }}`,
		"value":    `{{ key (print "zone/" .Value "/name") }}`,
		"no value": `{{ keyOrDefault (print "zone/" .Value "/none") "d" }}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const many, few = 60, 20
			r := newRestarted(t, false)
			r.edit(`{{ range ls "web" }}` + reads + `{{ end }}`)
			r.want("", "")
			r.store.write("/zone/secret/name", "s")
			for n := range many {
				r.store.leaseWith(fmt.Sprint("/web/", n), "secret")
				r.store.leaseWith(fmt.Sprint("/web/typo", n), "no//path") // a few of these end the turn of known culprits
			}
			store := narrowStore{countingStore{r.store, new(int)}, new(bool)}
			s := NewSource(store, r.o)
			_, _ = s.Render(t.Context())
			*store.lists = 0
			if _, _ = s.Render(t.Context()); *store.lists > few {
				t.Errorf("%d renderings without a change, want %d at most", *store.lists, few)
			}
			paths := s.UsedPaths()
			if _, _, uses := s.Uses(paths[len(paths)-1]); len(paths) != 2 || !uses {
				t.Errorf("it uses %v, want the denied path too", paths)
			}
			*store.allowed = true
			if _, _ = s.Render(t.Context()); len(s.latest().Text) != many || s.latest().failed == nil {
				t.Errorf("got %q after the right came back", s.latest().Text)
			}
		})
	}
}

func (s narrowStore) Watch(context.Context, string, string, func(mirror.Change) error) error {
	return errors.New("denied")
}

func TestTemplateThatMayReadNothingWatchesNothing(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"", "a text"} {
		r := newRestarted(t, false)
		if before != "" {
			r.edit(before)
			r.want(before, "")
		}
		r.edit(`{{ key "zone/a" }}{{ key "zone/b" }}{{ ls "zone/c" }}`)
		s := NewSource(narrowStore{countingStore{r.store, new(int)}, new(bool)}, r.o)
		_, _ = s.Render(t.Context())
		unwatched := errors.New("nothing is watched")
		if _, err := s.changed(t.Context(), s.latest(), func(mirror.Change) error { return unwatched }); !errors.Is(err, unwatched) {
			t.Errorf("after %q: got %v", before, err)
		}
	}
}

// innerStore denies the value /svc, and allows what lies below it.
type innerStore struct{ historyStore }

func (s innerStore) View(ctx context.Context, fn func(Reader) error) (string, error) {
	return s.historyStore.View(ctx, func(r Reader) error { return fn(innerReader{r}) })
}

type innerReader struct{ Reader }

func (r innerReader) Get(path string) (Value, bool, error) {
	if path == "/svc" {
		return Value{}, false, errors.New("denied")
	}
	return r.Reader.Get(path)
}

func TestPathsBelowADeniedOneAreWatched(t *testing.T) {
	t.Parallel()
	for _, reads := range []string{`{{ key "svc/web/a" }}`, `{{ ls "svc/web" }}`} {
		r := newRestarted(t, false)
		r.edit(reads + `{{ key "svc" }}`)
		s := NewSource(innerStore{r.store}, r.o)
		_, _ = s.Render(t.Context())
		r.store.write("/svc/web/a", "1")
		unwatched := errors.New("the write was not seen")
		if _, err := s.changed(t.Context(), s.latest(), func(mirror.Change) error { return unwatched }); err != nil {
			t.Errorf("%s: %v", reads, err)
		}
	}
}
