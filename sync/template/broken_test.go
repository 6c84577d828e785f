package template

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// historyStore has earlier versions. Like an agent, it answers other calls during a View.
type historyStore struct{ *fakeStore }

func (s historyStore) View(_ context.Context, fn func(Reader) error) (string, error) {
	return "", fn(fakeReader(s.now))
}

func (s historyStore) Fetch(_ context.Context, versions map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	for path, v := range versions {
		text := s.past[pathVersion{path, v}].Text
		if text == "" { // it was dropped
			continue
		}
		if err := fn(mirror.File{Path: path, Version: v, Mode: s.past[pathVersion{path, v}].Mode}, strings.NewReader(text)); err != nil {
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

// restarted is a template whose Source is made anew for each text.
type restarted struct {
	t     *testing.T
	store historyStore
	o     Options
}

func newRestarted(t *testing.T, stored bool) restarted {
	dir := t.TempDir()
	o := Options{From: filepath.Join(dir, "template"), Stored: stored, Path: source(t, "in place"), Memory: filepath.Join(dir, "used")}
	return restarted{t, historyStore{newFakeStore()}, o}
}

func (r restarted) edit(text string) {
	if r.o.Stored {
		r.store.write(r.o.From, text)
	} else if err := os.WriteFile(r.o.From, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r restarted) want(text, fault string) {
	r.t.Helper()
	s := NewSource(r.store, r.o)
	_, err := s.Render(r.t.Context())
	last := s.latest()
	reported := strings.Contains(last.file.Fault, fault) && (err == nil) == (fault == "") && (err == nil) == (last.file.Fault == "")
	if string(last.Text) != text || last.err != nil || !reported {
		r.t.Fatalf("got %q, %v, the fault %q and %v; want %q and %q", last.Text, last.err, last.file.Fault, err, text, fault)
	}
}

func TestBackendsComeAndGoBehindAChangeThatCannotBeRendered(t *testing.T) {
	t.Parallel()
	const number = `{{ $n := key "number" | parseInt }}`
	edit := func(text string) func(restarted) { return func(r restarted) { r.edit(text) } }
	put := func(text string) func(restarted) { return func(r restarted) { r.store.write("/number", text) } }
	for _, c := range []struct {
		name, head, fault string
		breaks            func(restarted)
		stored            bool
	}{
		{name: "syntax", breaks: edit("{{ range }"), fault: "unexpected"},
		{name: "missing value", breaks: edit(`{{ key "nowhere" }}`), fault: "no value at /nowhere"},
		{name: "emptied", breaks: edit(""), fault: "is empty"},
		{name: "stored", breaks: edit("{{ range }"), fault: "unexpected", stored: true},
		{name: "typo in a value", head: number, breaks: put("1O"), fault: "parseInt"},
		{name: "typo in a value of a stored one", head: number, breaks: put("1O"), fault: "parseInt", stored: true},
		{name: "deleted value", head: number, breaks: put(""), fault: "no value at /number"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newRestarted(t, c.stored)
			r.edit(c.head + backends)
			r.store.write("/max", "2", "/web/fixed", "F", "/number", "10")
			r.store.leaseWith("/web/a", "A")
			r.store.leaseWith("/web/b", "B")
			r.want("[2: a=A b=B fixed=F]", "")
			c.breaks(r)
			r.want("[2: a=A b=B fixed=F]", c.fault)
			r.store.leaseWith("/web/c", "C")
			r.store.write("/web/a", "")
			r.want("[2: b=B c=C fixed=F]", c.fault)
			r.store.leaseWith("/web/d", "D", "/max", "3", "/web/b", "")
			r.store.write("/web/fixed", "")
			r.store.write("/web/new", "N")
			r.want("[2: b=B c=C fixed=F]", c.fault)
			delete(r.store.now, "/web/c") // it expires
			r.want("[2: b=B fixed=F]", c.fault)
			r.edit(backends + "!")
			r.want("[3: d=D new=N]!", "")
		})
	}
}

func TestBackendsComeBehindADeletedInclude(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.o.Template.Functions = Confd
	part := filepath.Join(filepath.Dir(r.o.From), "part")
	if err := os.WriteFile(part, []byte("servers"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.edit(`{{ include "part" }} {{ ls "/web" }}`)
	r.store.leaseWith("/web/a", "A")
	r.want("servers [a]", "")
	if err := os.Remove(part); err != nil {
		t.Fatal(err)
	}
	r.store.leaseWith("/web/b", "B")
	r.want("servers [a b]", "no such file")
}

func TestNewBackendBehindABrokenEditHasItsSettings(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ range ls "web" }}{{ .Key }}={{ keyOrDefault (print "state/" .Key) "up" }} {{ end }}`)
	r.store.write("/state/b", "drain")
	r.store.leaseWith("/web/a", "A")
	r.want("a=up ", "")
	r.edit("{{ range }")
	r.store.leaseWith("/web/b", "B")
	r.store.write("/state/a", "drain") // the last text has read that path, so it waits
	r.want("a=up b=drain ", "unexpected")
}

func TestRolloutsAndRevocationsPassABrokenEdit(t *testing.T) {
	t.Parallel()
	for _, why := range []mirror.Absence{mirror.Revoked, mirror.TakenBack, mirror.Rollout} {
		r := newRestarted(t, false)
		r.edit(backends)
		r.store.write("/max", "2")
		before := r.store.now["/max"]
		r.store.write("/max", "3")
		r.want("[3:]", "")
		r.edit("{{ range }")
		r.store.now["/max"], r.store.absences = before, map[string]mirror.Absence{"/max": why}
		r.want("[2:]", "unexpected")
	}
}

func TestRepairDoesNotFailBeforeItIsRendered(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ key "number" | parseInt }}`)
	r.store.write("/number", "10")
	r.want("10", "")
	r.store.write("/number", "1O")
	s, typo := NewSource(r.store, r.o), r.store.now["/number"].Version
	_, err := s.Render(t.Context())
	r.store.write("/number", "11")
	if err == nil || !s.AwaitsRepair("/number", typo) || s.AwaitsRepair("/number", r.store.now["/number"].Version) {
		t.Errorf("after %v, want that only the typo awaits a repair", err)
	}
}

// Values that no text has read are not held as absent: that would make an empty list of the first text of a prefix.
func TestFailureWithOtherValuesGivesNoText(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`[{{ range ls "web" }}{{ parseInt .Value }}{{ end }}]`)
	r.store.write("/web/a", "1", "/other/web/a", "typo")
	r.want("[1]", "")
	r.o.Template.Prefix = "/other"
	s := NewSource(r.store, r.o)
	if _, err := s.Render(t.Context()); err == nil || s.latest().err == nil {
		t.Errorf("got %q and %v", s.latest().Text, err)
	}
}

func TestRevokedValueLeavesWhileItsSuccessorWaits(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(backends)
	r.store.write("/max", "2", "/web/a", "stolen", "/web/b", "B")
	r.want("[2: a=stolen b=B]", "")
	r.edit("{{ range }")
	r.store.write("/web/a", "A")
	r.want("[2: a=stolen b=B]", "unexpected")
	r.store.absences = map[string]mirror.Absence{"/web/a": mirror.Revoked}
	r.want("[2: b=B]", "unexpected")
}

func TestBackendsPassOneThatCannotBeRendered(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ key "max" }}:{{ range ls "web" }} {{ parseInt .Value }}{{ end }}`)
	r.store.write("/max", "2")
	r.store.leaseWith("/web/a", "1")
	r.store.leaseWith("/web/b", "2")
	r.want("2: 1 2", "")
	r.store.leaseWith("/web/c", "3")
	r.store.leaseWith("/web/typo", "4O")
	r.store.leaseWith("/web/d", "4")
	delete(r.store.now, "/web/a") // it expires
	r.want("2: 2 3 4", "parseInt")
	r.store.leaseWith("/web/b", "2O")
	r.store.write("/web/c", "")
	r.store.write("/max", "3")
	r.want("2: 2 4", "parseInt")
	r.store.leaseWith("/web/b", "20")
	r.want("2: 20 4", "parseInt")
	delete(r.store.now, "/web/typo")
	r.want("3: 20 4", "")
}

func TestBackendEntersAListThatCannotBeRenderedEmpty(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ range safeLs "web" }} {{ parseInt .Value }}{{ end }}`)
	r.store.leaseWith("/web/a", "1")
	r.want(" 1", "")
	r.store.leaseWith("/web/typo", "2O")
	delete(r.store.now, "/web/a") // it expires
	s := NewSource(r.store, r.o)
	_, _ = s.Render(t.Context())
	if last := s.latest(); last.err == nil || len(last.culprits) != 1 {
		t.Fatalf("got %q, %v and %d culprits; want no text and one culprit", last.Text, last.err, len(last.culprits))
	}
	r.store.leaseWith("/web/b", "3")
	r.want(" 3", "parseInt")
}

// The history keeps few versions of a path that is written often, so the renewals of a typo push out the value that it has replaced.
func TestBackendsComeAfterAReplacedValueHasLeftTheHistory(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ range ls "web" }} {{ parseInt .Value }}{{ end }}`)
	r.store.leaseWith("/web/a", "1")
	r.want(" 1", "")
	replaced := pathVersion{"/web/a", r.store.now["/web/a"].Version}
	r.store.leaseWith("/web/a", "1O")
	s := NewSource(r.store, r.o)
	_, _ = s.Render(t.Context())
	r.store.past[replaced] = Value{Expires: true}
	r.store.leaseWith("/web/b", "2")
	_, _ = s.Render(t.Context())
	if last := s.latest(); string(last.Text) != " 1 2" || last.err != nil {
		t.Fatalf("got %q and %v", last.Text, last.err)
	}
	r.store.leaseWith("/web/c", "3")
	r.want(" 2 3", "parseInt") // after a restart
}

// An agent forgets the expiry of a value that was never renewed when its history drops that value.
func TestReplacedValueExpiresAfterItHasLeftTheHistory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRestarted(t, false)
		r.edit(`{{ keyOrDefault "token" "0" | parseInt }}`)
		r.store.leaseWith("/token", "1") // for an hour
		r.want("1", "")
		replaced := pathVersion{"/token", r.store.now["/token"].Version}
		r.store.leaseWith("/token", "1O")
		s := NewSource(r.store, r.o)
		_, _ = s.Render(t.Context())
		delete(r.store.past, replaced)
		for _, want := range []string{"1", "0"} {
			time.Sleep(40 * time.Minute)
			if _, _ = s.Render(t.Context()); string(s.latest().Text) != want {
				t.Fatalf("got %q and %v, want %q", s.latest().Text, s.latest().err, want)
			}
		}
	})
}
