package filter

import (
	"strings"
	"testing"
)

func TestEveryNameHasAPattern(t *testing.T) {
	t.Parallel()
	names := []string{`mnt-my\x2ddata.mount`, "{a,b}.js", `\{a,b}`, "[[:alpha:]]", `"a"`}
	alphabet := strings.Split("a\\{},[]!*. #\u00a0", "")
	for _, a := range alphabet {
		for _, b := range alphabet {
			for _, c := range alphabet {
				names = append(names, a+b+c)
			}
		}
	}
	for _, name := range names {
		escaped := "/" + Escape(name)
		if got := OnlyName([]string{escaped}); got != name {
			t.Errorf("%q is read as the name %q, want %q", escaped, got, name)
		}
		for pattern, rel := range map[string]string{escaped: name, Exactly(name+"/x", "/"+name): name + "/x", Exactly(name) + "/**": name + "/y"} {
			f, err := New([]string{pattern}, nil)
			if err != nil || !f.Takes(rel) || f.Takes("b"+rel) {
				t.Errorf("%q does not select just %q: %v", pattern, rel, err)
			}
		}
	}
}

func TestStoredPatternsStay(t *testing.T) {
	t.Parallel()
	for name, stored := range map[string]string{
		"{id}.json": "{id}.json", `a\-b`: `a\\-b`, `a\`: `a\\`, "a*[b], c!": `a\*\[b][,][ ]c!`,
	} {
		if got := Escape(name); got != stored {
			t.Errorf("%q has the pattern %q, want %q", name, got, stored)
		}
	}
	for pattern, want := range map[string]string{`/a\\x`: `a\x`, "/[a]": "", "/a*": "", "a": "", "/a/b": ""} {
		if got := OnlyName([]string{pattern}); got != want {
			t.Errorf("%q is read as the name %q, want %q", pattern, got, want)
		}
	}
}
