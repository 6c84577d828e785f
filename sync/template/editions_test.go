package template

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// emptyArchive has no earlier versions of values.
type emptyArchive struct{ *fakeStore }

func (emptyArchive) Fetch(context.Context, map[string]record.Version, func(mirror.File, io.Reader) error) error {
	return nil
}

// editedTemplate is a template that includes the file part.
type editedTemplate struct {
	*Source
	t   *testing.T
	dir string
}

func newEditedTemplate(t *testing.T, text string) *editedTemplate {
	e := &editedTemplate{t: t, dir: t.TempDir()}
	e.edit("main", text)
	e.edit("part", "first")
	e.restart()
	return e
}

func (e *editedTemplate) restart() {
	e.Source = NewSource(emptyArchive{newFakeStore()}, Options{
		Path: "/site", Template: Template{Functions: Confd}, From: filepath.Join(e.dir, "main"), Memory: filepath.Join(e.dir, "memory"),
	})
	e.TrackValues()
}

func (e *editedTemplate) edit(name, text string) {
	if err := os.WriteFile(filepath.Join(e.dir, name), []byte(text), 0o600); err != nil {
		e.t.Fatal(err)
	}
}

// present renders the files as they are, and returns their edition.
func (e *editedTemplate) present() mirror.Values {
	r, err := e.render(e.t.Context())
	if err != nil || r.err != nil {
		e.t.Fatal(err, r.err)
	}
	values := mirror.Values{}
	values.SetEdition(e.editionOf(r))
	return values
}

func (e *editedTemplate) compose(values mirror.Values) string {
	_, ok, err := e.Compose(e.t.Context(), values)
	if err != nil || !ok {
		return "none"
	}
	return string(e.composed.Text)
}

func TestLastGoodTemplateOutlivesEditsAndRestarts(t *testing.T) {
	t.Parallel()
	e := newEditedTemplate(t, `good {{ include "part" }}`)
	good := e.present()
	e.edit("part", "second")
	unused := e.present()
	for n := range 2 * maxEditions {
		e.restart()
		if got := e.compose(good); got != "good first" {
			t.Fatalf("after %d edits: %q", n, got)
		}
		e.edit("main", fmt.Sprint("bad", n))
		e.present()
	}
	if got := e.compose(unused); got != "none" {
		t.Errorf("an edition that nobody needs is kept: %q", got)
	}
	e.edit("main", `good {{ include "part" }}`)
	e.edit("part", "first")
	if e.present().Edition() != good.Edition() {
		t.Error("the same files are another edition")
	}
}

func TestIncludingAnotherFileIsNoEdit(t *testing.T) {
	t.Parallel()
	e := newEditedTemplate(t, `{{ range ls "/web" }}{{ include "part" }}{{ end }}`)
	before := e.present()
	e.store.(emptyArchive).write("/web/a", "1")
	if e.present().Edition() != before.Edition() {
		t.Error("a value has changed the edition")
	}
}

func TestKeptTemplateOfAnotherUserStillMayNotReadTheHost(t *testing.T) {
	t.Parallel()
	e := newEditedTemplate(t, `{{ getenv "HOME" }}`)
	v, err := e.editions.note(map[string]templateFile{e.o.From: {Text: []byte(`{{ getenv "PATH" }}`), Foreign: "another user can change it"}})
	values := mirror.Values{}
	values.SetEdition(v)
	e.restart()
	if got := e.compose(values); err != nil || !strings.Contains(fmt.Sprint(e.composed.err), "another user") {
		t.Errorf("%q, %v, %v", got, err, e.composed.err)
	}
}
