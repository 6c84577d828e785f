package template

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// secretStore has a private value among public ones.
func secretStore() *fakeStore {
	store := newFakeStore()
	store.write("/d/key", "secret", "/d/page", "1", "/e/page", "1", "/e/below/key", "secret")
	for _, path := range []string{"/d/key", "/e/below/key"} {
		store.now[path] = Value{Path: path, Text: "secret", Mode: 0o600}
	}
	return store
}

// publicFile makes a file that everybody may read, in a directory of its own.
func publicFile(t *testing.T, text string) string {
	t.Helper()
	name := source(t, text)
	if err := os.Chmod(name, 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

func expectFile(t *testing.T, name, text string, mode fs.FileMode) {
	t.Helper()
	got, err := os.ReadFile(name)
	info, failed := os.Stat(name)
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	if string(got) != text || info.Mode() != mode {
		t.Errorf("the file has %q with mode %04o, want %q with %04o", got, info.Mode(), text, mode)
	}
}

// renderOnce runs the mirror of a template.
func renderOnce(t *testing.T, store Store, o Options, state string) error {
	t.Helper()
	dir := filepath.Dir(o.Path)
	m, err := mirror.New(NewSource(store, o), mirror.Options{Prefix: dir, Dir: dir, File: filepath.Base(o.Path), StateDir: state})
	if err != nil {
		t.Fatal(err)
	}
	return m.Once(t.Context())
}

func TestOnlyTheContentOfAValueMakesATextPrivate(t *testing.T) {
	for text, private := range map[string]bool{
		`{{ key "d/key" }}`:                                            true,
		`{{ range ls "d" }}{{ .Value }}{{ end }}`:                      true,
		`{{ range ls "d" }}{{ .Value | sha256Hex }}{{ end }}`:          true,
		`{{ tree "e" | toJSON }}`:                                      true,
		`{{ range ls "d" }}{{ .Key }}{{ end }}{{ key "e/below/key" }}`: true,
		`{{ range ls "d" }}{{ .Key }}{{ end }}`:                        false,
		`{{ range ls "e" }}{{ .Value }}{{ end }}`:                      false,
		`{{ range tree "e" }}{{ .Path }}{{ end }}{{ len (ls "d") }}`:   false,
		`{{ keyExists "d/key" }}`:                                      false,
	} {
		o := Options{Path: publicFile(t, "old"), From: publicFile(t, text), Once: true}
		_, mode, err := NewSource(secretStore(), o).RenderWithMode(t.Context())
		if private && (!errors.Is(err, ErrMode) || !strings.Contains(err.Error(), "file_mode")) {
			t.Errorf("%s: %v", text, err)
		}
		if !private && (err != nil || mode&0o044 != 0o044) {
			t.Errorf("%s: mode %04o, %v", text, mode, err)
		}
	}
}

func TestPublicFileStaysAsItIs(t *testing.T) {
	for _, old := range []string{"old", "secret"} {
		o := Options{Path: publicFile(t, old), From: publicFile(t, `{{ key "d/key" }}`), Once: true}
		if err := renderOnce(t, secretStore(), o, t.TempDir()); err == nil {
			t.Error("the template has not failed")
		}
		expectFile(t, o.Path, old, 0o644)
	}
}

func TestFileOfEmptyListsCountsAsNew(t *testing.T) {
	const list = `#{{ range ls "d" }}{{ .Value }}{{ end }}`
	for name, c := range map[string]struct {
		template string
		existed  bool
		public   []string // the texts of /d/page before the secret; an empty one deletes it
		want     string
		mode     fs.FileMode
	}{
		"created by the template": {template: list, want: "#secret", mode: 0o600},
		"taken over":              {template: list, existed: true, want: "#", mode: 0o644},
		"has a value":             {template: list, public: []string{"1"}, want: "#1", mode: 0o644},
		"has had a value":         {template: list, public: []string{"1", ""}, want: "#", mode: 0o644},
		"has a default":           {template: `{{ keyOrDefault "d/key" "none" }}`, want: "none", mode: 0o644},
	} {
		t.Run(name, func(t *testing.T) {
			store, state := newFakeStore(), t.TempDir()
			o := Options{Path: filepath.Join(t.TempDir(), "out"), From: publicFile(t, c.template), Memory: filepath.Join(state, "used")}
			if c.existed {
				o.Path = publicFile(t, "old")
			}
			err := renderOnce(t, store, o, state)
			for _, text := range c.public {
				store.write("/d/page", text)
				err = errors.Join(err, renderOnce(t, store, o, state))
			}
			if err != nil {
				t.Fatal(err)
			}
			store.lease("/d/key", "secret", 0o600)
			_, _ = NewSource(store, o).Render(t.Context()) // a text that never reaches the file, as when a check refuses it
			if err := renderOnce(t, store, o, state); (err == nil) != (c.mode == 0o600) {
				t.Errorf("with the secret: %v", err)
			}
			expectFile(t, o.Path, c.want, c.mode)
		})
	}
}

func TestChmodThatExposesAPrivateTextIsUndone(t *testing.T) {
	o := Options{Path: filepath.Join(t.TempDir(), "out"), From: publicFile(t, `{{ key "d/key" }}`), Once: true}
	store, state := secretStore(), t.TempDir()
	if err := errors.Join(renderOnce(t, store, o, state), os.Chmod(o.Path, 0o644), renderOnce(t, store, o, state)); err != nil {
		t.Fatal(err)
	}
	expectFile(t, o.Path, "secret", 0o600)
}

// With another version, an upgrade would run the commands.
func TestClosedListOfNamesKeepsItsVersionAndMode(t *testing.T) {
	for template, text := range map[string]string{`{{ range ls "d" }}{{ .Key }}{{ end }}`: "keypage", `{{ keyExists "d/key" }}`: "true"} {
		o := Options{Path: source(t, text), From: publicFile(t, template), Once: true}
		if err := errors.Join(os.Chmod(o.Path, 0o600), renderOnce(t, secretStore(), o, t.TempDir())); err != nil {
			t.Fatal(err)
		}
		expectFile(t, o.Path, text, 0o600)
		var got record.Version
		_, err := NewSource(secretStore(), o).List(t.Context(), "", func(f mirror.File) error { got = f.Version; return nil })
		if want := versionOfText(0o600, []byte(text)); err != nil || got != want {
			t.Errorf("%s: version %s, want %s; %v", template, got, want, err)
		}
	}
}

func TestDirectoriesOfALocalFileCount(t *testing.T) {
	token := publicFile(t, "token")
	dir, link := filepath.Dir(token), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(token, link); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		dir       fs.FileMode
		name, out string
		want      fs.FileMode
	}{
		{0o755, token, t.TempDir(), 0o644}, {0o750, token, t.TempDir(), 0o640}, {0o700, token, t.TempDir(), 0o600},
		{0o700, link, t.TempDir(), 0o600}, {0o700, token, dir, 0o644},
	} {
		o := Options{Path: filepath.Join(c.out, "out"), From: publicFile(t, `{{ file "`+c.name+`" }}`), Once: true}
		if err := errors.Join(os.Chmod(dir, c.dir), renderOnce(t, newFakeStore(), o, t.TempDir())); err != nil {
			t.Fatal(err)
		}
		expectFile(t, o.Path, "token", c.want)
	}
	o := Options{Path: publicFile(t, "old"), From: publicFile(t, `{{ file "`+token+`" }}`), Once: true}
	if _, err := NewSource(newFakeStore(), o).Render(t.Context()); !errors.Is(err, ErrMode) || !strings.Contains(err.Error(), "chmod a+x "+dir) {
		t.Errorf("for a public file: %v", err)
	}
}
