package configs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"syncagent/internal/test/testkit"
)

func TestLicensesAreThoseOfTheLinkedModules(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"licenses.sh": read(t, "licenses.sh"),
		"go.mod": "module app\ngo 1.27\nrequire (\nexample.com/used v1.0.0\nexample.com/unused v1.0.0\ngolang.org/x/sys v1.0.0\n)\n" +
			"replace (\nexample.com/used => ./used\nexample.com/unused => ./unused\ngolang.org/x/sys => ./sys\n)\n",
		"main.go":          "package main\nimport _ \"example.com/used\"\nfunc main() {}\n",
		"LICENSE":          "our terms",
		"used/go.mod":      "module example.com/used",
		"used/used.go":     "package used",
		"used/LICENSE.md":  "their terms",
		"used/part/NOTICE": "their notice",
		"unused/go.mod":    "module example.com/unused",
		"sys/go.mod":       "module golang.org/x/sys",
		"sys/LICENSE":      "The Go Authors",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	tree := t.TempDir()
	if err := os.CopyFS(tree, files); err != nil {
		t.Fatal(err)
	}
	output(t, tree, "go", "build", "-buildvcs=false", "-o", "app")
	output(t, tree, "sh", "licenses.sh", "app")
	got := read(t, filepath.Join(tree, "app-licenses.txt"))
	for _, want := range []string{"our terms", "The Go Authors", "example.com/used@v1.0.0", "their terms", "their notice"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}

	output(t, tree, "rm", "used/LICENSE.md", "used/part/NOTICE")
	cmd := exec.Command("sh", "licenses.sh", "app")
	cmd.Dir = tree
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "example.com/used@v1.0.0 has no licence") {
		t.Errorf("a module without a licence: %v: %s", err, out)
	}
}
