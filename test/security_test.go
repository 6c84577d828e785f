package test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"testing"
)

// TestSecurityNamesTests holds that every test exists that README.md names, above all those for the claims of SECURITY.md.
func TestSecurityNamesTests(t *testing.T) {
	text, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	exist, err := allTests(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(string(text), -1)
	if len(named) < 20 {
		t.Errorf("test/README.md names %d tests", len(named))
	}
	for _, name := range named {
		if exist[name] == nil {
			t.Errorf("test/README.md names %s, which does not exist", name)
		}
	}
}

// allTests finds the test functions of a source tree, and the packages that have each, as for go test.
func allTests(tree fs.FS) (map[string][]string, error) {
	found := map[string][]string{}
	function := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if ok, _ := path.Match("*_test.go", path.Base(name)); d.IsDir() || !ok {
			return nil
		}
		src, err := fs.ReadFile(tree, name)
		for _, m := range function.FindAllStringSubmatch(string(src), -1) {
			found[m[1]] = append(found[m[1]], "./"+path.Dir(name))
		}
		return err
	})
	return found, err
}
