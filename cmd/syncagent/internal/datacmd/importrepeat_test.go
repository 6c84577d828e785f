package datacmd

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
)

// numbered returns so many names that begin with stem.
func numbered(stem string, count int) (names []string) {
	for n := range count {
		names = append(names, fmt.Sprint(stem, n))
	}
	return names
}

// tarOf returns an archive of empty files.
func tarOf(t *testing.T, names []string) io.Reader {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range names {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &archive
}

func TestRefusedStreamSaysWhetherARepeatDeletes(t *testing.T) {
	const many = 1001 // more than one write takes
	for _, c := range []struct {
		name          string
		stored, input []string
		deletes       bool
	}{
		{"too high", numbered("f", many), numbered("site/f", many), false},
		{"too high, beside many other files", numbered("f", 3), append(numbered("site/f", 3), numbered("src/g", many)...), true},
		{"too high, with renamed files", numbered("js/f", many), numbered("dist/js/g", many), false},
		{"a short prefix", append(numbered("blog/g", many), numbered("shop/f", many)...), numbered("f", many), true},
		{"too low", numbered("site/f", many), numbered("f", many), true},
	} {
		t.Run(c.name, func(t *testing.T) {
			agent := clitest.NewAgent()
			for _, name := range c.stored {
				agent.Set(&apiv1.Entry{Path: "/www/" + name, Version: "1"})
			}
			command := []string{"--socket", clitest.ServeKV(t, agent), "import", "-", "/www", "--delete"}
			deleted := func() bool { return !slices.Contains(agent.Paths(), "/www/"+c.stored[0]) }

			var stderr strings.Builder
			code := run(t.Context(), command, tarOf(t, c.input), io.Discard, &stderr)
			refusal := stderr.String()
			if code != cli.ExitPartly || deleted() || !strings.Contains(refusal, "syncagent restore /www --at ") {
				t.Fatalf("exit code %d, deleted: %t, after %s", code, deleted(), refusal)
			}
			announced := strings.Contains(refusal, "repeating this command would delete")
			run(t.Context(), command, tarOf(t, c.input), io.Discard, t.Output())
			if announced != c.deletes || deleted() != c.deletes {
				t.Errorf("the repeat deleted: %t, want %t, after %s", deleted(), c.deletes, refusal)
			}
		})
	}
}
