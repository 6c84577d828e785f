package convert

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"syncagent/internal/filter"
	"syncagent/internal/test/testkit"
)

// linkedDirs opens a directory with the file app.ini, and ten directories below loops that link to each other.
func linkedDirs(t *testing.T) Dir {
	t.Helper()
	top := t.TempDir()
	err := os.WriteFile(filepath.Join(top, "app.ini"), nil, 0o600)
	for from := range 10 {
		dir := filepath.Join(top, "loops", fmt.Sprint(from))
		err = errors.Join(err, os.MkdirAll(dir, 0o700))
		for to := range 10 {
			err = errors.Join(err, os.Symlink(fmt.Sprint("../", to), filepath.Join(dir, fmt.Sprint(to))))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	d, err := OpenDir(top, true)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestWalkStaysWithinItsFilter(t *testing.T) {
	for _, c := range []struct{ include, exclude []string }{{nil, []string{"loops"}}, {[]string{"/*.ini"}, nil}} {
		f, err := filter.New(c.include, c.exclude)
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		err = linkedDirs(t).Within(f).Read(func(v *Value) error {
			names = append(names, v.Name)
			return nil
		})
		if err != nil || !slices.Equal(names, []string{"app.ini"}) {
			t.Errorf("%v: %d files, %v", c, len(names), err)
		}
	}
}

func TestWalkOfDirectoriesThatLinkToEachOtherEnds(t *testing.T) {
	testkit.Slow(t)
	if err := linkedDirs(t).Names(func(*Value) error { return nil }); !errors.Is(err, ErrInput) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestWalkRefusesALongChainOfLinks(t *testing.T) {
	top := t.TempDir()
	for i := range maxLinkDepth + 2 {
		dir := filepath.Join(top, fmt.Sprint(i))
		if err := errors.Join(os.Mkdir(dir, 0o700), os.Symlink(fmt.Sprint("../", i+1), filepath.Join(dir, "next"))); err != nil {
			t.Fatal(err)
		}
	}
	for start, refused := range map[string]bool{"0": true, "1": false} {
		d, _ := OpenDir(filepath.Join(top, start), true) // with links, it opens nothing yet
		if err := d.Names(func(*Value) error { return nil }); errors.Is(err, ErrInput) != refused {
			t.Errorf("from %s: %v", start, err)
		}
	}
}
