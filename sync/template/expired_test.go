package template

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// lease puts a value with a TTL.
func (s *fakeStore) lease(path, text string, mode uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := record.Version{HLC: record.HLC(len(s.log)+1) << 32, Write: record.ID{1}}
	s.now[path] = Value{Path: path, Text: text, Version: v, Mode: mode, Expires: true}
	s.past[pathVersion{path, v}] = s.now[path]
	s.report(mirror.Change{Path: path, Version: v})
}

// Lifetimes implements mirror.Renewer.
func (s *fakeStore) Lifetimes(_ context.Context, versions map[string]record.Version) (map[string]mirror.Lifetime, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lifetimes := map[string]mirror.Lifetime{}
	for path, v := range versions {
		var l mirror.Lifetime
		had := s.past[pathVersion{path, v}]
		now, shown := s.now[path]
		if had.Expires {
			l.Expires = time.Now().Add(time.Hour)
		}
		switch {
		case !shown:
			l.Deleted = s.deletes[path]
		case had.Expires && now.Text == had.Text && now.Version != v:
			l.RenewedAs = now.Version
		}
		lifetimes[path] = l
	}
	return lifetimes, nil
}

// renew reports a value again, under its version.
func (s *fakeStore) renew(path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.report(mirror.Change{Path: path, Version: s.now[path].Version})
}

func (s *fakeStore) report(c mirror.Change) {
	s.log = append(s.log, c)
	close(s.wake)
	s.wake = make(chan struct{})
}

// deafAgent keeps all values that a template has seen renewed, until it hears again.
type deafAgent struct {
	hears     atomic.Bool
	remembers bool // that all values were renewed
}

func (a *deafAgent) Kept(_ context.Context, missing []Listed) (kept []Kept, err error) {
	for _, v := range missing {
		if !a.hears.Load() && (a.remembers || !v.Renewed.IsZero()) {
			kept = append(kept, Kept{Path: v.Path, Members: 2})
		}
	}
	return kept, nil
}

const backends = `[{{ keyOrDefault "max" "1" }}:{{ range ls "web" }} {{ .Key }}={{ .Value }}{{ end }}]`

// cutOff returns a template whose value /web/a was renewed, and has expired.
func cutOff(t *testing.T, o Options) (*watched, *deafAgent) {
	agent := &deafAgent{}
	o.Keep, o.KeepsAll = agent, true
	w := watch(t, o, "/other", "1")
	w.store.lease("/web/a", "A", 0)
	synctest.Wait()
	w.store.renew("/web/a")
	synctest.Wait()
	w.store.write("/web/a", "")
	synctest.Wait()
	return w, agent
}

func TestRenewedValueStaysInAListUntilTheHostHearsOthers(t *testing.T) {
	file := source(t, backends)
	synctest.Test(t, func(t *testing.T) {
		w, agent := cutOff(t, Options{From: file})
		w.expect(t, "[1: a=A]", 1)
		if kept := w.Kept(); len(kept) > 0 {
			t.Errorf("an ordinary expiry would be reported: %v", kept)
		}
		time.Sleep(time.Hour)
		w.store.write("/max", "2")
		w.expect(t, "[2: a=A]", 2)
		if kept := w.Kept(); !slices.Equal(kept, []Kept{{Path: "/web/a", Members: 2}}) {
			t.Errorf("kept are %v", kept)
		}
		agent.hears.Store(true)
		time.Sleep(askKeepMax)
		w.expect(t, "[2:]", 3)
		if kept := w.Kept(); len(kept) > 0 {
			t.Errorf("kept are still %v", kept)
		}
	})
}

func TestConfirmationReleasesKeptValues(t *testing.T) {
	file := source(t, backends)
	synctest.Test(t, func(t *testing.T) {
		w, _ := cutOff(t, Options{From: file})
		if n := w.Release(); n != 1 {
			t.Errorf("it releases %d values", n)
		}
		w.expect(t, "[1:]", 2)
		w.store.write("/max", "2")
		w.expect(t, "[2:]", 3)
	})
}

// On a line that comes and goes, a value may be renewed only once between two cuts, after its expiry.
func TestKeptValueThatReturnsCountsAsRenewed(t *testing.T) {
	file := source(t, backends)
	for text, want := range map[string]string{"A": "[1: a=A]", "changed": "[1:]"} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := cutOff(t, Options{From: file})
			w.store.lease("/web/a", text, 0)
			synctest.Wait()
			w.store.write("/web/a", "")
			synctest.Wait()
			if got := string(w.latest().Text); got != want {
				t.Errorf("after it came back as %q: %s, want %s", text, got, want)
			}
		})
	}
}

// While a change is stopped, the mirror would otherwise take the value out, and put it in again when its turn has come.
func TestKeptValueThatReturnsIsExplainedAsRenewed(t *testing.T) {
	t.Parallel()
	store, agent := newFakeStore(), &deafAgent{remembers: true}
	o := Options{From: source(t, backends), Keep: agent, KeepsAll: true, Memory: filepath.Join(t.TempDir(), "used")}
	store.lease("/web/a", "A", 0)
	store.absences["/web/a"] = mirror.Expired
	had := map[string]record.Version{"/web/a": store.now["/web/a"].Version}
	for step, c := range []struct {
		text string
		want mirror.Absence
	}{{"", mirror.Expired}, {"A", mirror.Renewed}, {"A", mirror.Renewed}, {"changed", mirror.Expired}, {"A", mirror.Renewed}} {
		if c.text != "" {
			store.lease("/web/a", c.text, 0)
		}
		s := NewSource(store, o) // after a restart
		if _, err := s.Render(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Explain(t.Context(), had); err != nil || got["/web/a"] != c.want {
			t.Errorf("step %d: got %v, %v; want %v", step, got, err, c.want)
		}
	}
}

func TestWhatStaysAfterItsExpiry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text      string
		functions Functions
		mode      uint16
		want      string // with KeepsAll
		unset     string // without it
	}{
		"ls":                {text: `{{ range ls "web" }}{{ .Value }}{{ end }}`, want: "A"},
		"tree":              {text: `{{ range safeTree "/" }}{{ .Key }}{{ end }}`, want: "web/a", unset: "web/a"},
		"safeLs":            {text: `{{ range safeLs "web" }}{{ .Value }}{{ end }}`, want: "A", unset: "A"},
		"safeLs, private":   {text: `{{ range safeLs "web" }}{{ end }}`, mode: 0o640, want: "no value at /web/", unset: "no value at /web/"},
		"safeLs of confd":   {text: `{{ range safeLs "/web" }}{{ getv .Path }}{{ end }}`, functions: Confd, want: "A", unset: "A"},
		"safeTree of confd": {text: `{{ range safeTree "/" }}{{ .Value }}{{ end }}`, functions: Confd, want: "A", unset: "A"},
		"both lists":        {text: `{{ len (ls "web") }} {{ len (safeLs "web") }} {{ len (tree "/") }}`, want: "1 1 1", unset: "0 1 0"},
		"a public mode":     {text: `{{ range ls "web" }}{{ .Value }}{{ end }}`, mode: 0o644, want: "A"},
		"a private one":     {text: `{{ range ls "web" }}{{ .Value }}{{ end }}`, mode: 0o640},
		"key":               {text: `{{ key "web/a" }}`, want: "no value at /web/a", unset: "no value at /web/a"},
		"key and list":      {text: `{{ range ls "web" }}{{ .Key }}{{ end }} {{ keyOrDefault "web/a" "gone" }} {{ keyExists "web/a" }}`, want: "a gone false", unset: " gone false"},
		"a longer name":     {text: `{{ range ls "web" }}{{ .Key }}{{ end }}{{ range ls "we" }}!{{ end }}`, want: "a"},
		"gets":              {text: `{{ range gets "/web/*" }}{{ .Value }}{{ end }}`, functions: Confd, want: "A"},
		"names":             {text: `{{ range ls "/web" }}{{ . }}{{ end }}`, functions: Confd, want: "a"},
		"names, values":     {text: `{{ range ls "/web" }}{{ getv (print "/web/" .) }}{{ end }}`, functions: Confd, want: "A"},
	} {
		for all, want := range map[bool]string{true: c.want, false: c.unset} {
			store, agent := newFakeStore(), &deafAgent{remembers: true}
			o := Options{From: source(t, c.text), Template: Template{Functions: c.functions}, Keep: agent, KeepsAll: all}
			o.Memory = filepath.Join(t.TempDir(), "used")
			store.lease("/web/a", "A", c.mode)
			s := NewSource(store, o)
			if _, err := s.Render(t.Context()); err != nil {
				t.Fatal(err)
			}
			store.write("/web/a", "")
			for when, s := range map[string]*Source{"while it runs": s, "after a restart": NewSource(store, o)} {
				text, err := s.Render(t.Context())
				if err != nil {
					text = []byte(err.Error())
				}
				if string(text) != want {
					t.Errorf("%s, KeepsAll %t, %s: got %q, want %q", name, all, when, text, want)
				}
			}
		}
	}
}

// While a change is stopped, the mirror names the kept version among the values of the text that it wants.
func TestComposedTextKeepsAValueOnlyInItsSafeList(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	s := NewSource(historyStore{store}, Options{From: source(t, `{{ len (safeLs "web") }} {{ len (ls "web") }}`), Keep: &deafAgent{remembers: true}})
	store.lease("/web/a", "A", 0)
	for range 2 {
		if _, err := s.Render(t.Context()); err != nil {
			t.Fatal(err)
		}
		store.write("/web/a", "")
	}
	if _, ok, err := s.Compose(t.Context(), s.latest().values()); !ok || err != nil || string(s.composed.Text) != "1 0" {
		t.Errorf("got %q, %t, %v", s.composed.Text, ok, err)
	}
}

func TestRenewedValuesOutsideOfSafeListsAreNamed(t *testing.T) {
	const plain = `{{ range ls "web" }}{{ .Key }}{{ end }}`
	for name, c := range map[string]struct {
		text  string
		mode  uint16
		named bool
	}{
		"ls":          {text: plain, named: true},
		"by its name": {text: `{{ keyOrDefault "web/a" "" }}`, named: true},
		"private":     {text: plain, mode: 0o600},
		"safeLs":      {text: `{{ range safeLs "web" }}{{ .Key }}{{ end }}`},
		"beside one":  {text: plain + `{{ len (safeTree "db") }}`},
	} {
		file := source(t, c.text)
		synctest.Test(t, func(t *testing.T) {
			w := watch(t, Options{From: file, Keep: &deafAgent{}}, "/db/1", "x")
			store := &absentStore{fakeStore: w.store}
			expect := func(when string, named bool) {
				synctest.Wait()
				if got := w.Unprotected(); (len(got) > 0) != named {
					t.Errorf("%s, %s: %q are named", name, when, got)
				}
			}
			store.set(Value{Path: "/web/a", Text: "A", Mode: c.mode, ExpiresAt: time.Now().Add(time.Minute)})
			expect("before the renewal", false)
			store.mu.Lock()
			store.report(mirror.Change{Path: "/web/a", Version: store.now["/web/a"].Version, Mode: c.mode, Expires: time.Now().Add(time.Hour)})
			store.mu.Unlock()
			expect("after it", c.named)
			store.write("/web/a", "")
			expect("after the delete", false)
		})
	}
}

func TestTextOfAnExpiredValueLeavesTheDisk(t *testing.T) {
	t.Parallel()
	for _, why := range []string{"heard", "strict"} {
		store, agent, state := newFakeStore(), &deafAgent{remembers: true}, t.TempDir()
		o := Options{From: source(t, backends), Keep: agent, KeepsAll: true, Memory: filepath.Join(state, "used")}
		saved := func() bool {
			if _, err := NewSource(store, o).Render(t.Context()); err != nil {
				t.Fatal(err)
			}
			files, _ := os.ReadDir(state)
			return slices.ContainsFunc(files, func(f os.DirEntry) bool { return strings.HasSuffix(f.Name(), "-ttl") })
		}
		store.lease("/web/a", "A", 0)
		if !saved() {
			t.Fatal("nothing is saved")
		}
		store.write("/web/a", "")
		agent.hears.Store(why == "heard")
		if why == "strict" {
			o.Keep = nil
		}
		if saved() {
			t.Errorf("%s: the text is still saved", why)
		}
	}
}
