package template

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/sync/mirror"
)

func TestHalfWrittenTemplateIsNotRendered(t *testing.T) {
	for _, written := range []string{"app.tmpl", "part"} {
		file := source(t, `{{ include "part" }}`)
		if err := os.WriteFile(filepath.Join(filepath.Dir(file), "part"), []byte("old"), 0o600); err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			w := watch(t, Options{From: file, Template: Template{Functions: Confd}}, "/a", "1")
			f, err := os.Create(filepath.Join(filepath.Dir(file), written))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			_, _ = f.WriteString("first half")
			time.Sleep(maxWriting - time.Second)
			w.expect(t, "old", 0)
			time.Sleep(2 * pollEvery)
			w.expect(t, written+" open for writing", 1)
			_, _ = f.WriteString(", second half")
			f.Close()
			time.Sleep(2 * pollEvery)
			w.expect(t, "first half, second half", 2)
		})
	}
}

// Scripts render temporary files that they have not closed yet.
func TestOpenTemplateIsRenderedOnce(t *testing.T) {
	t.Parallel()
	f, err := os.Create(filepath.Join(t.TempDir(), "app.tmpl"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, _ = f.WriteString("whole")
	text, err := NewSource(newFakeStore(), Options{From: f.Name(), Once: true}).Render(t.Context())
	if err != nil || string(text) != "whole" {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestEmptyTemplateEmptiesItsFileOnlyIfConfirmed(t *testing.T) {
	t.Parallel()
	s := NewSource(newFakeStore(), Options{From: source(t, ""), Path: source(t, "what was rendered")})
	render := func() error {
		if _, err := s.List(t.Context(), "/", func(mirror.File) error { return nil }); err != nil {
			t.Fatal(err)
		}
		return s.latest().err
	}
	if render() == nil || !s.Accept() {
		t.Fatal("the file is not held")
	}
	for range 2 { // the mirror may not have written it yet
		if err := render(); err != nil {
			t.Errorf("after the confirmation: %v", err)
		}
	}
}
