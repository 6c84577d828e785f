package filter

import (
	"slices"
	"testing"
)

func TestBounds(t *testing.T) {
	for _, c := range []struct{ include, exclude, only, except []string }{
		{},
		{include: []string{"web/**", "/db/*.pem", "a/b"}, only: []string{"web", "db", "a/b"}},
		{include: []string{"web/**", "*.pem"}},
		{include: []string{"web"}},
		{exclude: []string{"key", "/a/b", "c/**", "d/*", "e/"}, except: []string{"key", "a/b", "c/", "d/", "e"}},
		{exclude: []string{"**", "*.key", "a/*.key", "a/*/b"}},
	} {
		f, err := New(c.include, c.exclude)
		if err != nil {
			t.Fatal(err)
		}
		if only, except := f.Bounds(); !slices.Equal(only, c.only) || !slices.Equal(except, c.except) {
			t.Errorf("%q, but not %q: only %q, except %q", c.include, c.exclude, only, except)
		}
	}
}
