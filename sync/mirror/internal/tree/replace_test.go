package tree

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/plan"
)

// interrupted is a directory in which somebody acts right after the first exchange.
type interrupted struct {
	fsys.Dir
	act func() error
}

func (d *interrupted) Exchange(name string, _ fsys.Dir, as string) error {
	if err := d.Dir.Exchange(name, d.Dir, as); err != nil || d.act == nil {
		return err
	}
	act := d.act
	d.act = nil
	return act()
}

func (d *interrupted) Rename(name string, _ fsys.Dir, as string) error {
	return d.Dir.Rename(name, d.Dir, as)
}

// A file was edited since the plan. Its author acts once more in the moment in which the staged file has its path.
func TestReplaceKeepsWhatIsDoneWhileAnEditIsAside(t *testing.T) {
	t.Parallel()
	save := func(dir, name, text string) error { return os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600) }
	move := func(dir, from, to string) error { return os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)) }
	for name, c := range map[string]struct {
		act  func(dir string) error
		want map[string]string
	}{
		"nothing": {
			func(string) error { return nil },
			map[string]string{"a": "first edit"},
		},
		"saved in place": {
			func(dir string) error { return save(dir, "a", "second edit") },
			map[string]string{"a": "second edit"},
		},
		"saved by a rename": {
			func(dir string) error { return errors.Join(save(dir, "new", "second edit"), move(dir, "new", "a")) },
			map[string]string{"a": "second edit"},
		},
		"moved away": {
			func(dir string) error { return move(dir, "a", "b") },
			map[string]string{"a": "first edit", "b": "staged"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			top, err := fsys.OS{}.OpenDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer top.Close() //nolint:errcheck // opened for reading
			files, i := Of(&interrupted{top, func() error { return c.act(dir) }}), plan.Item{Path: "a"}
			if err := errors.Join(save(dir, "a", "old"), files.Observe(&i), save(dir, "a", "first edit"), save(dir, "temp", "staged")); err != nil {
				t.Fatal(err)
			}
			if err := files.ReplaceObserved(i, "temp"); !errors.Is(err, ErrChanged) {
				t.Errorf("error %v, want ErrChanged", err)
			}
			if err := files.Discard("temp"); err != nil {
				t.Fatal(err)
			}
			if got := contents(t, dir); !maps.Equal(got, c.want) {
				t.Errorf("the directory has %q, want %q", got, c.want)
			}
		})
	}
}

func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, e := range entries {
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files[e.Name()] = string(text)
	}
	return files
}
