package template

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// fakeStore is a store in memory. Its cursors are the numbers of writes.
type fakeStore struct {
	mu       sync.Mutex
	now      map[string]Value
	log      []mirror.Change
	wake     chan struct{}
	absences map[string]mirror.Absence
	views    int
	past     map[pathVersion]Value
	deletes  map[string]record.Version
}

type pathVersion struct {
	path    string
	version record.Version
}

func newFakeStore() *fakeStore {
	return &fakeStore{
		now: map[string]Value{}, wake: make(chan struct{}), absences: map[string]mirror.Absence{},
		past: map[pathVersion]Value{}, deletes: map[string]record.Version{},
	}
}

// write puts path and text in turn, as one write; an empty text deletes.
func (s *fakeStore) write(pairs ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := record.Version{HLC: record.HLC(len(s.log) + 1), Write: record.ID{1, byte(len(s.log))}}
	for i := 0; i < len(pairs); i += 2 {
		path, text := pairs[i], pairs[i+1]
		s.now[path] = Value{Path: path, Text: text, Version: v}
		s.past[pathVersion{path, v}] = s.now[path]
		if text == "" {
			delete(s.now, path)
			s.deletes[path] = v
		}
		s.log = append(s.log, mirror.Change{Path: path, Version: v, Deleted: text == "", More: i+2 < len(pairs)})
	}
	close(s.wake)
	s.wake = make(chan struct{})
}

func (s *fakeStore) View(_ context.Context, fn func(Reader) error) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.views++
	return strings.Repeat("x", len(s.log)), fn(fakeReader(s.now))
}

func (s *fakeStore) Absences(context.Context, map[string]record.Version) (map[string]mirror.Absence, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.absences, nil
}

func (s *fakeStore) Watch(ctx context.Context, prefix, cursor string, fn func(mirror.Change) error) error {
	for n := len(cursor); ; {
		s.mu.Lock()
		news, wake := s.log[n:], s.wake
		s.mu.Unlock()
		for _, c := range news {
			n++
			if record.Covers(prefix, c.Path) {
				if err := fn(c); err != nil {
					return err
				}
			}
		}
		if err := fn(mirror.Change{}); err != nil {
			return err
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

type fakeReader map[string]Value

func (r fakeReader) Get(path string) (Value, bool, error) {
	v, there := r[path]
	return v, there, nil
}

func (r fakeReader) List(prefix string, _ bool, fn func(Value) error) error {
	for path, v := range r {
		if record.Covers(prefix, path) {
			if err := fn(v); err != nil {
				return err
			}
		}
	}
	return nil
}

// watched follows a source in a bubble of synctest.
type watched struct {
	*Source
	store    *fakeStore
	changes  atomic.Int32
	complete atomic.Bool // of the last change
	reached  atomic.Bool // a message without a path has come
}

func watch(t *testing.T, o Options, first ...string) *watched {
	t.Helper()
	w := &watched{store: newFakeStore()}
	w.store.write(first...)
	o.Path = "/etc/app/app.conf"
	w.Source = NewSource(w.store, o)
	cursor, err := w.List(t.Context(), "/etc/app", func(mirror.File) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- w.Watch(ctx, "/etc/app", cursor, func(c mirror.Change) error {
			if c.Path == "" {
				w.reached.Store(true)
			} else {
				w.changes.Add(1)
				w.complete.Store(c.Complete)
			}
			return nil
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	return w
}

// expect waits until nothing happens any more, and compares the text, or the reason why there is none, and the number of changes.
func (w *watched) expect(t *testing.T, text string, changes int) {
	t.Helper()
	synctest.Wait()
	got := ""
	err := w.Fetch(t.Context(), map[string]record.Version{w.o.Path: {}}, func(_ mirror.File, r io.Reader) error {
		b, err := io.ReadAll(r)
		got = string(b)
		if err != nil {
			got = err.Error()
		}
		return nil
	})
	if err != nil || !strings.Contains(got, text) || int(w.changes.Load()) != changes {
		t.Errorf("got %q after %d changes, %v; want %q after %d", got, w.changes.Load(), err, text, changes)
	}
}

func source(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "app.tmpl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestSourceFollowsWhatItUses(t *testing.T) {
	file := source(t, `{{ key "a" }}{{ range ls "list" }} {{ .Key }}{{ end }}{{ if keyExists "more" }}{{ key "b" }}{{ end }}`)
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Options{From: file}, "/a", "1", "/b", "x")
		w.expect(t, "1", 0)
		w.store.write("/a", "2", "/list/x", "X", "/list/y", "Y")
		w.expect(t, "2 x y", 1)
		views := w.store.views
		w.store.write("/b", "y")
		w.expect(t, "2 x y", 1)
		if w.store.views != views {
			t.Error("rendered for a value that is not used")
		}
		w.store.write("/list/x", "other") // the text is the same
		w.expect(t, "2 x y", 1)
		w.store.write("/more", "1")
		w.expect(t, "2 x yy", 2)
		w.store.write("/b", "z")
		w.expect(t, "2 x yz", 3)
		w.store.write("/a", "")
		w.expect(t, "no value at /a", 4)
		w.store.write("/a", "2")
		w.expect(t, "2 x yz", 5)
		if v, file, uses := w.Uses("/a"); !uses || v.HLC == 0 || file.IsZero() {
			t.Errorf("uses /a: %v, %v, %v", v, file, uses)
		}
		if _, _, uses := w.Uses("/c"); uses {
			t.Error("uses /c")
		}
	})
}

// The watch reports only the first part of an import if the rendering after it has the last part already.
func TestTextWithTheEndOfAnImportIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Options{From: source(t, `{{ range ls "p" }}{{ .Value }}{{ end }}`)}, "/p/a", "1", "/p/z", "9")
		w.store.mu.Lock()
		w.store.now["/p/z"] = Value{Path: "/p/z", Text: "3", Version: record.Version{HLC: record.HLC(1).For(true)}}
		w.store.mu.Unlock()
		w.store.write("/p/a", "2")
		w.expect(t, "23", 1)
		if !w.complete.Load() {
			t.Error("the text after the import is not complete")
		}
		w.store.write("/p/a", "4")
		w.expect(t, "43", 2)
		if w.complete.Load() {
			t.Error("the text after a put is complete")
		}
	})
}

func TestSourceFollowsItsTemplate(t *testing.T) {
	file := source(t, `1 {{ key "a" }}`)
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Options{From: file}, "/a", "1")
		if err := os.WriteFile(file, []byte(`two {{ key "a" }}`), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * pollEvery)
		w.expect(t, "two 1", 1)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * pollEvery)
		w.expect(t, "no such file", 2)
	})
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Options{From: "/t", Stored: true}, "/a", "1")
		w.expect(t, "no value at /t", 0)
		w.store.write("/t", `{{ key "a" }}`)
		w.expect(t, "1", 1)
		w.store.write("/t", `{{ env "HOME" }}`)
		w.expect(t, "only for templates that are files", 2)
	})
}

// Commands wait for a file until its source says up to which state it has all changes.
func TestSourceSaysHowFarItIs(t *testing.T) {
	for _, text := range []string{`{{ key "a" }}`, "uses nothing"} {
		file := source(t, text)
		synctest.Test(t, func(t *testing.T) {
			w := watch(t, Options{From: file})
			synctest.Wait()
			if !w.reached.Load() {
				t.Errorf("%s: commands wait for ever", text)
			}
		})
	}
}

// A value that is gone though nobody deleted it holds the file, until it is back or somebody agrees.
func TestSourceHoldsWhatNobodyDeleted(t *testing.T) {
	file := source(t, `{{ range ls "list" }} {{ .Key }}{{ end }}`)
	for absence, why := range map[mirror.Absence]string{mirror.Withdrawn: "no longer lets this host read it", mirror.Late: "until that has caught up"} {
		synctest.Test(t, func(t *testing.T) {
			w := watch(t, Options{From: file}, "/list/x", "X", "/list/y", "Y")
			if w.Accept() {
				t.Error("accepted though nothing is held")
			}
			w.store.absences["/list/x"] = absence
			w.store.write("/list/x", "")
			w.expect(t, "/list/x: ", 1)
			w.expect(t, why, 1)
			w.store.write("/list/x", "X")
			w.expect(t, " x y", 2)
			w.store.write("/list/x", "")
			synctest.Wait()
			if !w.Accept() {
				t.Error("nothing is held")
			}
			w.expect(t, " y", 4)
		})
	}
}

// Another message at each retry would look like news in the log and in the alarm.
func TestHeldSourceAlwaysNamesTheSameValue(t *testing.T) {
	file := source(t, `{{ range ls "list" }} {{ .Key }}{{ end }}`)
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, Options{From: file})
		versions := map[string]record.Version{}
		for _, path := range []string{"/list/z", "/list/x", "/list/y"} {
			w.store.absences[path] = mirror.Withdrawn
			versions[path] = record.Version{HLC: 1}
		}
		for range 50 {
			if err := w.checkAbsences(t.Context(), versions); err == nil || !strings.HasPrefix(err.Error(), "/list/x: ") {
				t.Fatalf("got %v, want the first path", err)
			}
		}
	})
}

// What was lost while the agent was down holds the file as well.
func TestSourceRemembersOverRestarts(t *testing.T) {
	o := Options{From: source(t, `{{ range ls "list" }} {{ .Key }}{{ end }}`), Memory: filepath.Join(t.TempDir(), "used")}
	store := newFakeStore()
	store.write("/list/x", "X", "/list/y", "Y")
	if text, err := NewSource(store, o).Render(t.Context()); string(text) != " x y" || err != nil {
		t.Fatalf("%q, %v", text, err)
	}
	store.write("/list/x", "")
	store.absences["/list/x"] = mirror.Late
	s := NewSource(store, o)
	if text, err := s.Render(t.Context()); err == nil || !s.Accept() {
		t.Errorf("rendered from half a store: %q, %v", text, err)
	}
	if text, err := s.Render(t.Context()); string(text) != " y" || err != nil {
		t.Errorf("after somebody agreed: %q, %v", text, err)
	}
}

// What is rendered to a link goes to the file behind it, if nobody else could have made the link.
func TestBehind(t *testing.T) {
	dir := t.TempDir()
	for link, to := range map[string]string{"a": "b", "b": "below/../c", "loop": "loop", "far": filepath.Join(dir, "none", "x")} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"a": "c", "b": "c", "c": "c", "far": "none/x", "loop": ""} {
		got, err := Behind(filepath.Join(dir, name))
		if want == "" && err != nil {
			continue
		}
		if got != filepath.Join(dir, want) || err != nil {
			t.Errorf("%s: %s, %v", name, got, err)
		}
	}
	if os.Geteuid() != 0 {
		return
	}
	if err := os.Lchown(filepath.Join(dir, "b"), 65534, -1); err != nil {
		t.Fatal(err)
	}
	if got, err := Behind(filepath.Join(dir, "a")); err == nil {
		t.Errorf("followed the link of another user to %s", got)
	}
}

// A file keeps its mode and is never more open than the values in it and the template, unless somebody says so.
func TestSourceMode(t *testing.T) {
	for _, tc := range []struct{ is, value, template, set, want uint16 }{
		{0, 0, 0o644, 0, 0o644},
		{0, 0o600, 0o644, 0, 0o600},
		{0, 0o440, 0o644, 0, 0o640},
		{0, 0, 0o600, 0, 0o600},
		{0o600, 0, 0o644, 0, 0o600},
		{0o640, 0o644, 0o644, 0, 0o640},
		{0o755, 0o644, 0o644, 0, 0o755},
		{0o660, 0o640, 0o644, 0, 0o660},
		{0o666, 0o640, 0o640, 0o660, 0o660},
		{0o640, 0o600, 0o644, 0, 0o640},
		{0o640, 0, 0o600, 0, 0o640},
		{0o640, 0o600, 0o644, 0o600, 0o600},
		{0o600, 0o600, 0o600, 0o440, 0o440},
		{0o600, 0, 0o600, 0o444, 0o444},
	} {
		for _, stored := range []bool{false, true} {
			dir := t.TempDir()
			o := Options{Path: filepath.Join(dir, "app.conf"), From: source(t, `{{ key "a" }}`), Mode: tc.set, Stored: stored}
			store := newFakeStore()
			store.write("/a", "1", "/t", `{{ key "a" }}`)
			store.now["/a"] = Value{Path: "/a", Text: "1", Mode: tc.value}
			store.now["/t"] = Value{Path: "/t", Text: `{{ key "a" }}`, Mode: tc.template}
			err := os.Chmod(o.From, fs.FileMode(tc.template))
			if stored {
				o.From = "/t"
			}
			if tc.is != 0 {
				err = errors.Join(err, os.WriteFile(o.Path, []byte("old"), 0o600), os.Chmod(o.Path, fs.FileMode(tc.is)))
			}
			m, failed := mirror.New(NewSource(store, o), mirror.Options{
				Prefix: dir, Dir: dir, File: "app.conf", StateDir: t.TempDir(), FileMode: fs.FileMode(tc.set),
			})
			if err := errors.Join(err, failed); err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second finds it as it should be
				if err := m.Once(t.Context()); err != nil {
					t.Fatal(err)
				}
				info, err := os.Stat(o.Path)
				if err != nil || info.Size() != 1 || info.Mode() != fs.FileMode(tc.want) {
					t.Errorf("%04o, stored %v: %v, %v", tc, stored, info, err)
				}
			}
			if tc.set == 0 && tc.want != 0o600 {
				if err := os.Chmod(o.Path, 0o600); err != nil {
					t.Fatal(err)
				}
				if err := m.Once(t.Context()); err != nil {
					t.Fatal(err)
				}
				if info, err := os.Stat(o.Path); err != nil || info.Mode() != 0o600 {
					t.Errorf("after chmod 600: %v, %v", info, err)
				}
			}
		}
	}
}

func TestTemplateFailsIfNoModeIsRight(t *testing.T) {
	secret := source(t, "secret")
	for name, c := range map[string]struct {
		text          string
		template, set uint16
		remedy        string // empty: it renders
	}{
		"its own mode":         {"text", 0o640, 0, "--file-mode 0600"},
		"a private value":      {`{{ key "a" }}`, 0o644, 0o644, "--mode default"},
		"a private file":       {`{{ file "` + secret + `" }}`, 0o644, 0o644, "chmod a+r " + secret},
		"a test for the value": {`{{ keyExists "a" }}`, 0o644, 0o644, ""},
		"a chosen mode":        {"text", 0o640, 0o600, ""},
	} {
		o := Options{Path: source(t, "old"), From: source(t, c.text), Mode: c.set, Once: true}
		if err := errors.Join(os.Chmod(o.Path, 0o644), os.Chmod(o.From, fs.FileMode(c.template)), os.Chmod(secret, 0o600)); err != nil {
			t.Fatal(err)
		}
		store := newFakeStore()
		store.write("/a", "1")
		store.now["/a"] = Value{Path: "/a", Text: "1", Mode: 0o600}
		_, err := NewSource(store, o).Render(t.Context())
		if c.remedy == "" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if c.remedy != "" && (!errors.Is(err, ErrMode) || !strings.Contains(err.Error(), c.remedy)) {
			t.Errorf("%s: %v, want the remedy %q", name, err, c.remedy)
		}
	}
}

// TestReleasedJournalsKnowTheFile holds the version of a text to that of the first release with templates: another one would run the
// commands of all templates again after an upgrade.
func TestReleasedJournalsKnowTheFile(t *testing.T) {
	f := NewSource(nil, Options{Path: "/site"}).fileOf(&rendering{Text: []byte("site none\n"), Mode: record.MaxMode}, record.Version{})
	const want = "b179254292339eb8a1f673a18cb06f6d3046f52468cc1b181067bf7bfa32c016"
	if got := f.Version.String(); !strings.Contains(got, want) {
		t.Errorf("version %s, want %s", got, want)
	}
}
