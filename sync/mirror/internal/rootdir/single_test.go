package rootdir

import (
	"path/filepath"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// An import that follows a link to a single file with swap arrives in its generation, where no marker is.
func TestValueInAGeneration(t *testing.T) {
	dir := t.TempDir()
	root, err := Open(Options{FS: fsys.OS{}, Path: dir, Prefix: "/secrets", Reach: Reach{Include: []string{"/pw"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for below, want := range map[string]string{
		".":                    "/secrets/pw",
		layout.LiveLink:        "/secrets/pw",
		layout.NewGeneration(): "/secrets/pw",
		"other":                "",
	} {
		if value, running := ValueIn(filepath.Join(dir, below, "pw")); value != want || running != (want != "") {
			t.Errorf("%s: got %q, running %t, want %q", below, value, running, want)
		}
	}
}
