package datacmd

import (
	"archive/tar"
	"bytes"
	"fmt"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
)

func TestChainOfHardLinksAddsNoWrites(t *testing.T) {
	for links, want := range map[int]int{500: 1, 2500: 3} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		header := &tar.Header{Name: "0", Mode: 0o644}
		for n := range links {
			if err := w.WriteHeader(header); err != nil {
				t.Fatal(err)
			}
			header = &tar.Header{Name: fmt.Sprint(n + 1), Mode: 0o644, Typeflag: tar.TypeLink, Linkname: header.Name}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if got, code := importedWrites(t, "-", &archive); code != cli.ExitOK || len(got) != want {
			t.Errorf("%d links: exit code %d after %d writes, want %d", links, code, len(got), want)
		}
	}
}
