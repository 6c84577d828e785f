package template

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

const twoServices = `web:{{ range safeLs "web" }} {{ .Value }}{{ end }} api:{{ range safeLs "api" }} {{ .Value }}{{ end }}`

// censorStore bars the paths that the test names.
type censorStore struct {
	historyStore
	barred map[string]Bar
}

func (s censorStore) Barred(context.Context, map[string]record.Version) (map[string]Bar, error) {
	return s.barred, nil
}

// balancer is a template of two services, whose Source is made anew for each text.
type balancer struct {
	t *testing.T
	censorStore
	o    Options
	good mirror.GoodText
}

func newBalancer(t *testing.T) *balancer {
	memory := filepath.Join(t.TempDir(), "used")
	o := Options{From: source(t, twoServices), Path: memory + ".cfg", Memory: memory, Lists: memory, Keep: &deafAgent{}}
	b := &balancer{t: t, censorStore: censorStore{historyStore{newFakeStore()}, map[string]Bar{}}, o: o}
	b.lease("/web/1", "w1", 0)
	return b
}

// runOnce gives the Source the options of a single render.
func (b *balancer) runOnce() { b.o.Once, b.o.Memory, b.o.Keep = true, "", nil }

func (b *balancer) hasFile(text string) {
	b.t.Helper()
	if err := os.WriteFile(b.o.Path, []byte(text), 0o600); err != nil {
		b.t.Fatal(err)
	}
}

// expire removes a value as the store does: its history has no text.
func (b *balancer) expire(path string) {
	delete(b.past, pathVersion{path, b.now[path].Version})
	delete(b.now, path)
}

// want compares the text, or the reason why there is none, and returns the Source.
func (b *balancer) want(text string) *Source {
	b.t.Helper()
	s := NewSource(b.censorStore, b.o)
	s.FollowLastGood(func() mirror.GoodText { return b.good })
	got, err := s.Render(b.t.Context())
	if err != nil {
		got = []byte(err.Error())
	}
	if string(got) != text {
		b.t.Fatalf("got %q, want %q", got, text)
	}
	s.Placed(s.latest().file.Version)
	return s
}

func (b *balancer) saved() string {
	text, _ := os.ReadFile(b.o.Lists + listsSuffix)
	return string(text)
}

func TestEmptySafeListKeepsItsLastItemsWhileOthersFollow(t *testing.T) {
	for _, once := range []bool{false, true} {
		b := newBalancer(t)
		if once {
			b.runOnce()
		}
		b.lease("/api/1", "a1", 0)
		b.write("/api/2", "a2")
		b.want("web: w1 api: a1 a2")
		b.expire("/api/1")
		b.write("/api/2", "")
		b.want("web: w1 api: a1 a2")
		clear(b.past) // the history ends
		b.lease("/web/2", "w2", 0)
		b.expire("/web/1")
		s := b.want("web: w2 api: a1 a2")
		if got, want := s.EmptyLists(), []EmptyList{{"/api/", []string{"/api/1", "/api/2"}}}; !reflect.DeepEqual(got, want) {
			t.Errorf("the empty lists are %v, want %v", got, want)
		}
		b.lease("/api/3", "a3", 0)
		if s := b.want("web: w2 api: a3"); len(s.EmptyLists()) > 0 || strings.Contains(b.saved(), "/api/1") {
			t.Errorf("the empty lists are %v, and saved is %s", s.EmptyLists(), b.saved())
		}
	}
}

func TestSafeListThatNeverHadAnItemIsEmpty(t *testing.T) {
	s := newBalancer(t).want("web: w1 api:")
	if got := s.EmptyLists(); !reflect.DeepEqual(got, []EmptyList{{Prefix: "/api/"}}) {
		t.Errorf("the empty lists are %v", got)
	}
}

func TestEmptySafeListKeepsAFileWithoutARecord(t *testing.T) {
	const refusal = "no value at /api/, and no record of the last items: the file stays as it is until there is a value, or you remove it"
	for _, once := range []bool{false, true} {
		b := newBalancer(t)
		if once {
			b.runOnce()
		}
		b.hasFile("web: w1 api: a1")
		b.want(refusal)
		b.want(refusal)
		b.hasFile("")
		b.want("web: w1 api:")
	}
}

func TestSingleRunKnowsThatAListOfItsFileNeverHadAnItem(t *testing.T) {
	for _, strict := range []bool{false, true} {
		b := newBalancer(t)
		following := b.o
		b.runOnce()
		b.o.Strict = strict
		b.want("web: w1 api:")
		if saved := strings.Contains(b.saved(), `"text"`); saved == strict {
			t.Errorf("strict is %t, and saved is %s", strict, b.saved())
		}
		b.hasFile("web: w1 api:")
		b.lease("/web/2", "w2", 0)
		b.want("web: w1 w2 api:")
		b.o = following
		b.want("web: w1 w2 api:")
	}
}

// A template that follows saves only the items of its empty lists.
func TestSingleRunKeepsTheFileOfATemplateThatFollowed(t *testing.T) {
	b := newBalancer(t)
	b.lease("/api/1", "a1", 0)
	b.want("web: w1 api: a1")
	b.hasFile("web: w1 api: a1")
	b.expire("/api/1")
	b.want("web: w1 api: a1")
	b.lease("/api/2", "a2", 0)
	b.expire("/web/1")
	b.runOnce()
	if _, err := NewSource(b.censorStore, b.o).Render(t.Context()); err == nil || !strings.Contains(err.Error(), "no value at /web/") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestTemplateFailsIfAllSafeListsAreEmpty(t *testing.T) {
	b := newBalancer(t)
	b.lease("/api/1", "a1", 0)
	b.want("web: w1 api: a1")
	b.expire("/api/1")
	b.want("web: w1 api: a1")
	b.expire("/web/1")
	b.want("no value at /web/, /api/")
	b.lease("/api/2", "a2", 0)
	b.want("web: w1 api: a2")
}

func TestG16_ExpelledItemGoesAlthoughAllSafeListsAreEmpty(t *testing.T) {
	b := newBalancer(t)
	b.lease("/api/1", "a1", 0)
	b.want("web: w1 api: a1")
	b.expire("/api/1")
	b.expire("/web/1")
	b.barred["/api/1"] = NotKept
	b.want("no value at /web/, /api/")
	b.barred["/api/1"] = Expelled
	b.want("web: w1 api:")
	b.want("web: w1 api:") // the first text may not have reached the file
	b.barred["/web/1"] = Expelled
	copies := b.want("web: api:").Copies(nil, func(string) bool { return true })
	if len(copies.Uses) > 0 || strings.Contains(b.saved(), `"text"`) {
		t.Errorf("an erasure would wait for %v, and saved is %s", copies.Uses, b.saved())
	}
	b.lease("/web/2", "w2", 0)
	b.want("web: w2 api:")
	b.expire("/web/2")
	b.want("no value at /web/, /api/")
}

func TestEmptySafeListDropsWhatMustGo(t *testing.T) {
	for name, c := range map[string]struct {
		mode           uint16
		strict, barred bool
	}{"a secret": {mode: 0o600}, "strict expiry": {strict: true}, "void": {barred: true}} {
		t.Run(name, func(t *testing.T) {
			b := newBalancer(t)
			b.o.Strict = c.strict
			b.lease("/api/1", "a1", c.mode)
			b.want("web: w1 api: a1")
			b.expire("/api/1")
			if c.barred {
				b.want("web: w1 api: a1")
				b.barred["/api/1"] = NotKept
			}
			b.want("web: w1 api:")
			if b.saved() != "" {
				t.Errorf("saved is %s", b.saved())
			}
		})
	}
}

func TestKeptSecretIsNotSaved(t *testing.T) {
	b := newBalancer(t)
	b.write("/api/1", "secret")
	v := b.now["/api/1"]
	v.Mode = 0o600
	b.now[v.Path], b.past[pathVersion{v.Path, v.Version}] = v, v
	b.want("web: w1 api: secret")
	b.write("/api/1", "")
	b.want("web: w1 api: secret")
	if s := b.want("web: w1 api: secret"); strings.Contains(b.saved(), `"text"`) || s.latest().Mode&0o077 != 0 {
		t.Errorf("the mode is %o, and saved is %s", s.latest().Mode, b.saved())
	}
}

func TestEmptySafeListKeepsTheLastGoodItems(t *testing.T) {
	b := newBalancer(t)
	b.write("/api/1", "good")
	r := b.want("web: w1 api: good").latest()
	b.good = mirror.GoodText{Version: r.file.Version, MadeOf: r.values().String()}
	b.write("/api/1", "", "/api/2", "refused")
	b.want("web: w1 api: refused")
	b.write("/api/2", "")
	b.want("web: w1 api: good")
}

func TestKeptItemCanBeReadByName(t *testing.T) {
	b := newBalancer(t)
	b.o.From = source(t, `{{ len (safeLs "web") }} {{ range safeLs "api" }}{{ key .Path }}{{ end }} {{ len (ls "api") }}`)
	b.lease("/api/1", "a1", 0)
	b.want("1 a1 1")
	b.expire("/api/1")
	b.want("1 a1 0")
}

// barringStore is a fakeStore that bars all versions once the time has come.
type barringStore struct {
	*fakeStore
	from time.Time
}

func (s barringStore) Barred(context.Context, map[string]record.Version) (map[string]Bar, error) {
	barred := map[string]Bar{}
	if time.Now().After(s.from) {
		barred["/api/1"] = Expelled
	}
	return barred, nil
}

// No change of the store follows an erasure.
func TestKeptItemGoesSoonAfterItsErasure(t *testing.T) {
	file := source(t, twoServices+".")
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		store.write("/web/1", "w1")
		store.lease("/api/1", "a1", 0)
		s := NewSource(barringStore{store, time.Now().Add(time.Minute)}, Options{From: file, Keep: &deafAgent{}})
		if _, err := s.Render(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		go func() { _ = s.Watch(ctx, "", "", func(mirror.Change) error { return nil }) }()
		store.write("/api/1", "")
		for _, want := range []string{"web: w1 api: a1.", "web: w1 api:."} {
			time.Sleep(time.Minute/2 + 2*pollEvery)
			if got := string(s.latest().Text); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
