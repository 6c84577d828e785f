package template

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

// historyStore has all earlier versions. Like an agent, it answers other calls during a View.
type historyStore struct{ *fakeStore }

func (s historyStore) View(_ context.Context, fn func(Reader) error) (string, error) {
	return "", fn(fakeReader(s.now))
}

func (s historyStore) Fetch(_ context.Context, versions map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	for path, v := range versions {
		if err := fn(mirror.File{Path: path, Version: v}, strings.NewReader(s.past[pathVersion{path, v}].Text)); err != nil {
			return err
		}
	}
	return nil
}

// leaseWith puts a value with a TTL in one write with others.
func (s *fakeStore) leaseWith(path, text string, pairs ...string) {
	s.write(append(pairs, path, text)...)
	v := s.now[path]
	v.Expires = true
	s.now[path], s.past[pathVersion{path, v.Version}] = v, v
}

func TestBackendsComeAndGoBehindAnEditThatCannotBeRendered(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, edit, fault string
		stored            bool
	}{
		{name: "syntax", edit: "{{ range }", fault: "unexpected"},
		{name: "missing value", edit: `{{ key "nowhere" }}`, fault: "no value at /nowhere"},
		{name: "emptied", fault: "is empty"},
		{name: "stored", edit: "{{ range }", fault: "unexpected", stored: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			store, dir := historyStore{newFakeStore()}, t.TempDir()
			o := Options{From: filepath.Join(dir, "template"), Stored: c.stored, Path: source(t, "in place"), Memory: filepath.Join(dir, "used")}
			edit := func(text string) {
				if c.stored {
					store.write(o.From, text)
				} else if err := os.WriteFile(o.From, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			want := func(text, fault string) {
				t.Helper()
				s := NewSource(store, o) // after a restart
				_, err := s.Render(t.Context())
				r := s.latest()
				reported := strings.Contains(r.file.Fault, fault) && (err == nil) == (fault == "") && (err == nil) == (r.file.Fault == "")
				if string(r.Text) != text || r.err != nil || !reported {
					t.Fatalf("got %q, %v, the fault %q and %v; want %q and %q", r.Text, r.err, r.file.Fault, err, text, fault)
				}
			}
			edit(backends)
			store.write("/max", "2", "/web/fixed", "F")
			store.leaseWith("/web/a", "A")
			store.leaseWith("/web/b", "B")
			want("[2: a=A b=B fixed=F]", "")
			edit(c.edit)
			want("[2: a=A b=B fixed=F]", c.fault)
			store.leaseWith("/web/c", "C")
			store.write("/web/a", "")
			want("[2: b=B c=C fixed=F]", c.fault)
			store.leaseWith("/web/d", "D", "/max", "3", "/web/b", "")
			store.write("/web/fixed", "")
			want("[2: b=B c=C fixed=F]", c.fault)
			delete(store.now, "/web/c") // it expires
			want("[2: b=B fixed=F]", c.fault)
			edit(backends + "!")
			want("[3: d=D]!", "")
		})
	}
}
