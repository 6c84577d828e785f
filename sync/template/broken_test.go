package template

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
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
		if err := fn(mirror.File{Path: path, Version: v}, strings.NewReader(text)); err != nil {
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

func TestFileWithoutATextStillUsesWhatTheFailureDidNotReach(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ keyOrDefault "n" "x" | parseInt }}` + backends)
	r.store.write("/max", "2")
	r.store.leaseWith("/n", "1")
	r.want("1[2:]", "")
	delete(r.store.now, "/n") // it expires
	r.store.write("/max", "3", "/web/a", "A", "/other", "O")
	s := NewSource(r.store, r.o)
	if _, _ = s.Render(t.Context()); s.latest().err == nil {
		t.Fatalf("got the text %q, want none", s.latest().Text)
	}
	for _, path := range []string{"/max", "/web/a"} {
		if used, _, uses := s.Uses(path); !uses || used != r.store.now[path].Version {
			t.Errorf("%s is used: %v, in version %v", path, uses, used)
		}
	}
	if got, want := s.UsedPaths(), []string{"/max", "/n", "/web"}; !slices.Equal(got, want) {
		t.Errorf("it uses %v, want %v", got, want)
	}
}

func TestTemplateThatNeverRenderedUsesWhatItNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		functions  Functions
		text, want string
	}{
		{Consul, `{{ key "max" }}{{ ls "web" }}`, "/app/max /app/web"},
		{Consul, `{{ keyExists "a" }}{{ keyExistsGet "b" }}{{ "x" | keyOrDefault "c" }}{{ "max" | key }}`, "/app/a /app/b /app/c /app/max"},
		{Consul, `{{ range safeLs "a" }}{{ else }}{{ len (tree "b") }}{{ end }}{{ define "d" }}{{ safeTree "web" }}{{ end }}`, "/app/a /app/b /app/web"},
		{Consul, `{{ key (print "max") }}{{ "max" | toUpper | key }}{{ key "" }}{{ ls "" }}{{ key "no//path" }}{{ env "web" }}`, ""},
		{Confd, `{{ exists "/a" }}{{ (get "/b").Value }}{{ getv "/max" "x" }}{{ lsdir "/web" }}`, "/app/a /app/b /app/max /app/web"},
		{Confd, `{{ gets "/web/a*" }}{{ getvs "/max" }}`, "/app/max /app/web"},
	} {
		r := newRestarted(t, false)
		r.o.Template = Template{Functions: c.functions, Prefix: "/app"}
		r.edit(`{{ parseBool "typo" }}` + c.text)
		r.store.write("/app/max", "2", "/app/web/a", "A", "/app/other", "O")
		s := NewSource(r.store, r.o)
		_, _ = s.Render(t.Context())
		if got := strings.Join(s.UsedPaths(), " "); got != c.want || s.latest().err == nil {
			t.Errorf("%s uses %q after %v, want %q", c.text, got, s.latest().err, c.want)
		}
		for _, path := range []string{"/app/max", "/app/web/a"} {
			if used, _, uses := s.Uses(path); uses && used != r.store.now[path].Version {
				t.Errorf("%s uses %s in version %v", c.text, path, used)
			}
		}
	}
}

func TestTextDoesNotUseWhatItOnlyNames(t *testing.T) {
	t.Parallel()
	r := newRestarted(t, false)
	r.edit(`{{ if false }}{{ key "max" }}{{ end }}`)
	s := NewSource(r.store, r.o)
	if _, err := s.Render(t.Context()); err != nil || len(s.UsedPaths()) > 0 {
		t.Errorf("it uses %v after %v", s.UsedPaths(), err)
	}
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
	bubble.Test(t, func(t *testing.T) {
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

// An agent forgets the expiry of a value that was never renewed when its history drops that value.
func TestReplacedValueExpiresAfterItHasLeftTheHistory(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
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
