package test

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// quote is a text that occurs once in the product's source, so it is found wherever its code moves. If other files have the same
// text, the quote begins with the name of its file: "p2p/gossip_receive.go: TEXT".
type quote string

var quotedFile = regexp.MustCompile(`^([\w/]+\.go): `)

// find returns the file that has the quote, and the quoted text.
func (q quote) find(sources map[string]string) (file, text string, err error) {
	text, candidates := string(q), slices.Sorted(maps.Keys(sources))
	if m := quotedFile.FindStringSubmatch(text); m != nil {
		text, candidates = text[len(m[0]):], m[1:]
	}
	var found []string
	for _, name := range candidates {
		found = append(found, slices.Repeat([]string{name}, strings.Count(sources[name], text))...)
	}
	if len(found) != 1 {
		return "", "", fmt.Errorf("the source has this text %d times %v, want once: %s", len(found), found, q)
	}
	return found[0], text, nil
}

// productSources returns the Go files of the product by their names, without tests and tools.
func productSources(t *testing.T) map[string]string {
	t.Helper()
	tree, sources := os.DirFS(".."), map[string]string{}
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "test" || name == "tools" || d.Name() == "testdata" || slices.Contains(ignored, name)):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		code, err := fs.ReadFile(tree, name)
		sources[name] = string(code)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}

func TestQuoteMatchesOnce(t *testing.T) {
	sources := map[string]string{"a/a.go": "one both twice twice", "b/b.go": "both"}
	for q, want := range map[quote]string{"one": "a/a.go", "b/b.go: both": "b/b.go", "both": "", "twice": "", "none": "", "b/b.go: one": ""} {
		if file, _, err := q.find(sources); file != want || (err != nil) != (want == "") {
			t.Errorf("%q: found in %q (%v), want %q", q, file, err, want)
		}
	}
}
