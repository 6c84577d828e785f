package template

import (
	"bytes"
	"context"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// mark is the text of the version that is to be erased.
const mark = "marked"

// renderer is a template with its mirror, in a bubble of synctest.
type renderer struct {
	t                *testing.T
	store            *absentStore
	from, dir, state string
	check            []string
	history          bool // the store has earlier versions
	m                *mirror.Mirror
	stop             func()
}

func newRenderer(t *testing.T, from string) *renderer {
	r := &renderer{t: t, store: &absentStore{fakeStore: newFakeStore()}, from: from, dir: t.TempDir(), state: t.TempDir(), stop: func() {}}
	t.Cleanup(func() { r.stop() })
	return r
}

// restart also waits until the files beside the journal are written.
func (r *renderer) restart() {
	r.stop()
	o := Options{From: r.from, Path: r.dir + "/out", Memory: r.state + "/out.used", Keep: &deafAgent{}, KeepsAll: true}
	var store Store = r.store
	if r.history {
		store = struct {
			*absentStore
			archive
		}{r.store, historyStore{r.store.fakeStore}}
	}
	m, err := mirror.New(NewSource(store, o), mirror.Options{Prefix: r.dir, Dir: r.dir, File: "out", StateDir: r.state, NoWatch: true, Check: r.check})
	if err != nil {
		r.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = m.Run(ctx) // it returns nil only
	}()
	r.m, r.stop = m, func() { cancel(); <-ended }
	r.settle()
}

func (r *renderer) settle() { time.Sleep(2*pollEvery + time.Second/2) }

func (r *renderer) copies() erasure.Copies {
	found, err := r.m.Copies(func(path string) bool { return path == "/app/a" }, func(string) bool { return true })
	if err != nil {
		r.t.Fatal(err)
	}
	return found
}

// want compares the names of the files that have the mark, and requires that the template names its version as long as there is one.
func (r *renderer) want(when string, v record.Version, names ...string) {
	r.t.Helper()
	var marked []string
	for _, dir := range []string{r.dir, r.state} {
		_ = filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error {
			text, _ := os.ReadFile(path)
			if bytes.Contains(text, []byte(mark)) || bytes.Contains(text, []byte(base64.StdEncoding.EncodeToString([]byte(mark)))) {
				marked = append(marked, filepath.Base(path))
			}
			return nil
		})
	}
	found := r.copies()
	named := slices.Contains(found.Uses, erasure.Use{Path: "/app/a", Version: v})
	if !slices.Equal(marked, names) || named != (len(names) > 0) || found.Unknown || len(found.Leftovers)+len(found.SetAside) > 0 {
		r.t.Errorf("%s: the mark is in %q, want %q; the template says %+v", when, marked, names, found)
	}
}

func (r *renderer) version() record.Version {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	return r.store.now["/app/a"].Version
}

const listsApp = `{{ range ls "app" }}{{ .Value }} {{ end }}`

var refusesBad = []string{"/bin/sh", "-c", `! grep -q bad "$SYNCAGENT_STAGED/out"`}

func TestG16_ValueWithATTLLeavesAllFilesOfATemplate(t *testing.T) {
	from := source(t, listsApp)
	synctest.Test(t, func(t *testing.T) {
		r := newRenderer(t, from)
		r.store.set(Value{Path: "/app/a", Text: mark, ExpiresAt: time.Now().Add(time.Hour)})
		r.store.set(Value{Path: "/app/b", Text: "stays", ExpiresAt: time.Now().Add(time.Hour)})
		old := r.version()
		r.restart()
		r.want("at first", old, "out", "out.used-text", "out.used-ttl")
		r.store.set(Value{Path: "/app/a", Text: "next"})
		r.settle()
		r.want("after the next version", old)
	})
}

func TestG16_LastGoodValueLeavesAllFilesOfATemplate(t *testing.T) {
	from := source(t, listsApp)
	for name, end := range map[string]func(r *renderer){
		"a repair": func(r *renderer) { r.store.write("/app/a", "repaired") },
		"the check is taken away": func(r *renderer) {
			r.check = nil
			r.restart()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRenderer(t, from)
			r.check = refusesBad
			r.store.write("/app/a", mark)
			old := r.version()
			r.restart()
			r.store.write("/app/a", "bad")
			r.settle()
			r.want("behind a refused change", old, "out", "out.used-good")
			r.restart()
			r.want("after a restart", old, "out", "out.used-good")
			end(r)
			r.settle()
			r.want(name, old)
		})
	}
}

func TestG16_SlowTemplateDropsItsLastGoodValueAsSoonAsAQuickOne(t *testing.T) {
	from := source(t, listsApp)
	synctest.Test(t, func(t *testing.T) {
		r := newRenderer(t, from)
		r.check, r.store.lag = refusesBad, 2*pollEvery
		r.store.write("/app/a", mark)
		old := r.version()
		r.restart()
		time.Sleep(5 * r.store.lag)
		r.want("at first", old, "out")
		r.store.write("/app/a", "next")
		time.Sleep(r.store.lag)
		r.settle()
		r.want("after the next text", old)
	})
}

func TestG16_TemplateNamesFilesThatItCannotUpdate(t *testing.T) {
	from := source(t, listsApp)
	for _, suffix := range []string{"-good", "-ttl", "-text"} {
		synctest.Test(t, func(t *testing.T) {
			r, old := newRenderer(t, from), record.Version{HLC: 1}
			r.store.away.Store(true)
			text := `[{"path":"/app/a","version":"` + old.String() + `","text":"` + base64.StdEncoding.EncodeToString([]byte(mark)) + `"}]`
			if suffix == "-text" {
				text = `{"values":` + text + `}`
			}
			file := r.state + "/out.used" + suffix
			for _, name := range []string{file, file + unfinished} {
				if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			r.restart()
			r.want("without the store", old, filepath.Base(file))
			r.store.away.Store(false)
			time.Sleep(time.Minute)
			r.want("with the store", old)
		})
	}
}

// Without a check or waves, the journal does not say what a text is made of.
func TestG16_TemplateThatCannotBeRenderedNamesItsFile(t *testing.T) {
	from := source(t, `{{ key "app/a" }}`)
	synctest.Test(t, func(t *testing.T) {
		r := newRenderer(t, from)
		r.store.write("/app/a", mark)
		old := r.version()
		r.restart()
		r.store.write("/app/a", "")
		r.settle()
		r.want("after the delete", old, "out")
		r.store.away.Store(true)
		r.restart()
		if found := r.copies(); !found.Unknown {
			t.Errorf("after a restart the template says %+v", found)
		}
		r.store.away.Store(false)
		r.store.write("/app/a", "next")
		time.Sleep(time.Minute)
		r.want("after the next version", old)
	})
}

// edit replaces the template, and waits until the mirror and the Source have done all that follows.
func (r *renderer) edit(text string) {
	if err := os.WriteFile(r.from, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
	r.settle()
}

// wantEditions compares the templates that are kept on the disk, the newest first.
func (r *renderer) wantEditions(when string, want ...string) {
	r.t.Helper()
	var got []string
	for _, e := range openEditions(r.state + "/out.used").list {
		got = append(got, string(e.Files[r.from].Text))
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("%s: the editions are %q, want %q", when, got, want)
	}
}

func TestG16_EditionsGoOnceTheNewestIsLiveAndGood(t *testing.T) {
	for name, check := range map[string][]string{"with a check": refusesBad, "without": nil} {
		from := source(t, mark)
		synctest.Test(t, func(t *testing.T) {
			r := newRenderer(t, from)
			r.check = check
			r.restart()
			r.edit("clean{{/* marked */}}")
			r.wantEditions(name+", after a new text", "clean{{/* marked */}}")
			r.edit("clean")
			r.wantEditions(name+", after an edit that leaves the text as it is", "clean")
		})
	}
}

func TestG16_RefusedEditionGoesOnceItIsReplaced(t *testing.T) {
	from := source(t, "good")
	synctest.Test(t, func(t *testing.T) {
		r := newRenderer(t, from)
		r.check = refusesBad
		r.restart()
		r.edit("bad, marked")
		r.wantEditions("behind a refused edit", "bad, marked", "good")
		r.restart()
		r.edit("bad again")
		r.wantEditions("behind the next one", "bad again", "good")
		r.edit("good")
		r.wantEditions("after the return to the good one", "good")
	})
}

func TestStoppedEditRendersWithItsLastGoodEdition(t *testing.T) {
	from := source(t, "{{/* first */}}"+listsApp)
	synctest.Test(t, func(t *testing.T) {
		r := newRenderer(t, from)
		r.check, r.history = refusesBad, true
		want := ""
		addBackend := func(name string) {
			t.Helper()
			r.store.lease("/app/"+name, name, 0)
			r.settle()
			want += name + " "
			if got, _ := os.ReadFile(r.dir + "/out"); string(got) != want {
				t.Errorf("the file has %q, want %q", got, want)
			}
		}
		r.restart()
		addBackend("a")
		r.edit(listsApp) // the text stays the same
		r.edit("bad " + listsApp)
		addBackend("b")
		r.restart()
		r.edit("bad again " + listsApp)
		addBackend("c")
	})
}
