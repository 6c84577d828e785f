package template

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// refusingStore fails all reads below /secrets with err, unless that is nil.
type refusingStore struct {
	*fakeStore
	err error
}

func (s *refusingStore) View(ctx context.Context, fn func(Reader) error) (string, error) {
	return s.fakeStore.View(ctx, func(r Reader) error { return fn(refusingReader{r, s.err}) })
}

type refusingReader struct {
	Reader
	err error
}

func (r refusingReader) Get(path string) (Value, bool, error) {
	if r.err != nil && record.Covers("/secrets", path) {
		return Value{}, false, r.err
	}
	return r.Reader.Get(path)
}

func TestOnlyADenialByThePolicyWithdrawsAValue(t *testing.T) {
	const needs, optional = `{{ key "/secrets/a" }}`, `{{ keyOrDefault "/secrets/a" "none" }}`
	byLocalRules := errors.New("denied by local_rules")
	for name, c := range map[string]struct {
		text          string
		err           error
		isNew         bool
		held, removes bool
	}{
		"needed":                {text: needs, err: mirror.ErrDenied, removes: true},
		"optional":              {text: optional, err: mirror.ErrDenied, held: true},
		"needed, local_rules":   {text: needs, err: byLocalRules},
		"optional, local_rules": {text: optional, err: byLocalRules},
		"new template":          {text: optional, err: mirror.ErrDenied, isNew: true},
	} {
		t.Run(name, func(t *testing.T) {
			o := Options{From: source(t, c.text), Memory: filepath.Join(t.TempDir(), "used")}
			store := &refusingStore{fakeStore: newFakeStore()}
			store.write("/secrets/a", "A")
			if !c.isNew {
				if _, err := NewSource(store, o).Render(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			store.err, store.absences["/secrets/a"] = c.err, mirror.Withdrawn
			s := NewSource(store, o)
			if text, err := s.Render(t.Context()); err == nil {
				t.Errorf("it renders %q unasked", text)
			}
			if s.IsHeld() != c.held || s.NeedsWithdrawn() != c.removes {
				t.Errorf("held: %t, offers its removal: %t", s.IsHeld(), s.NeedsWithdrawn())
			}
		})
	}
}

func TestRecordSaysWhetherAValueHasATTL(t *testing.T) {
	for name, c := range map[string]struct {
		text     string
		mode     uint16
		expires  time.Time // zero with ttl: as 0.6.0 knows the value
		ttl, has bool
	}{
		"secret":            {text: `{{ key "/l/a" }}`, mode: 0o600, expires: time.Now().Add(time.Hour), ttl: true, has: true},
		"lasting":           {text: `{{ key "/l/a" }}`, mode: 0o600},
		"earlier, listed":   {text: `{{ range ls "/l" }}{{ .Value }}{{ end }}`, ttl: true, has: true},
		"earlier, unlisted": {text: `{{ key "/l/a" }}`, ttl: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir, store := t.TempDir(), newFakeStore()
			store.write("/l/a", "A")
			v := store.now["/l/a"]
			v.Mode, v.Expires, v.ExpiresAt = c.mode, c.ttl, c.expires
			store.now["/l/a"] = v
			s := NewSource(store, Options{From: source(t, c.text), Memory: MemoryFile(dir, "/out"), Keep: keepNone{}, KeepsAll: true})
			if _, err := s.Render(t.Context()); err != nil {
				t.Fatal(err)
			}
			if has := RemembersTTL(dir); has != c.has {
				t.Errorf("got %t", has)
			}
		})
	}
}

type keepNone struct{}

func (keepNone) Kept(context.Context, []Listed) ([]Kept, error) { return nil, nil }

// grantingStore is a refusingStore whose values may be on their way.
type grantingStore struct {
	*refusingStore
	awaits bool
}

func (s *grantingStore) Awaits(context.Context, string) (bool, error) { return s.awaits, nil }

func TestNewRightWaitsForItsValues(t *testing.T) {
	store := &grantingStore{refusingStore: &refusingStore{fakeStore: newFakeStore(), err: mirror.ErrDenied}}
	store.write("/port", "80")
	o := Options{From: source(t, `{{ key "port" }}`), Path: source(t, "the text in place")}
	s := NewSource(store, o)
	expect := func(want string) {
		t.Helper()
		if text, err := s.Render(t.Context()); string(text) != want {
			t.Fatalf("got %q, %v; want %q", text, err, want)
		}
	}
	expect("80")
	if err := os.WriteFile(o.From, []byte(`{{ key "port" }} {{ keyExists "secrets/on" }} {{ len (ls "secrets") }}`), 0o644); err != nil {
		t.Fatal(err)
	}
	expect("")
	store.err, store.awaits = nil, true
	expect("")
	expect("")
	store.awaits = false
	expect("80 false 0")
}
