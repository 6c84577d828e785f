package convert

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestPathsOfSubmodules(t *testing.T) {
	for text, want := range map[string][]string{
		"[submodule \"a\"]\n\tpath = a/b\n\turl = ../path=x\n[submodule \"c\"]\n\tpath = c": {"top/a/b", "top/c"},

		"\tPath=my theme/ # why\r\n":    {"top/my theme"},
		`path = "c# \"x\" " ; why`:      {`top/c# "x" `},
		`[submodule "a"] path = a`:      {"top/a"},
		"# path = a\npathname = b":      nil,
		"path = ../a\npath = /a\npath=": nil,
	} {
		if got := submodulesIn("top", []byte(text)); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestDirectoryAndArchiveLackTheSameSubmodules(t *testing.T) {
	top := t.TempDir()
	for name, content := range map[string]string{
		".gitmodules":      "path = absent\npath = cloned\npath = full\npath = -early\n",
		"-early/deep/file": "", // it comes before .gitmodules
		"cloned/.git":      "gitdir: ../.git/modules/cloned",
		"cloned/.DS_Store": "",
		"full/.gitmodules": "path = nested",
		"full/nested.txt":  "",
	} {
		name = filepath.Join(top, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	dir, err := OpenDir(top, true)
	if err := errors.Join(err, w.AddFS(os.DirFS(top)), w.Close()); err != nil {
		t.Fatal(err)
	}
	for kind, read := range map[string]func(func(*Value) error) error{
		"directory": dir.Read,
		"archive":   func(fn func(*Value) error) error { return Read(&archive, "tar", fn) },
	} {
		var missing []string
		err := read(func(v *Value) error {
			switch {
			case errors.Is(v.LeftOut, ErrAbsentSubmodule):
				missing = append(missing, v.Name)
			case errors.Is(v.LeftOut, ErrSubmodule):
				missing = append(missing, v.Name+"/")
			}
			return nil
		})
		if want := []string{"absent", "cloned/", "full/nested"}; err != nil || !slices.Equal(missing, want) {
			t.Errorf("%s: got %q, %v, want %q", kind, missing, err, want)
		}
	}
}

func TestSubmodulesAboveAWorkingDirectoryThatIsALink(t *testing.T) {
	top := t.TempDir()
	for _, dir := range []string{"repo/.git", "repo/site/theme", "repo/tools"} {
		if err := os.MkdirAll(filepath.Join(top, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	link := filepath.Join(top, "link")
	if err := errors.Join(os.WriteFile(filepath.Join(top, "repo/.gitmodules"), []byte("path = site/theme"), 0o600), os.Symlink("repo/tools", link)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(link)
	if got := submodulesFromAbove("../site"); !slices.Equal(got, []string{"theme"}) {
		t.Errorf("got %q, want theme", got)
	}
}
