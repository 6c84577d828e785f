package datacmd

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/clitest"
	"syncagent/internal/test/testkit"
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

// importInto imports into /www.
func importInto(t *testing.T, agent *clitest.Agent, stdin io.Reader, source string, flags ...string) (code int, stderr string) {
	t.Helper()
	var out strings.Builder
	code = run(t.Context(), append([]string{"--socket", clitest.ServeKV(t, agent), "import", source, "/www"}, flags...), stdin, io.Discard, &out)
	return code, out.String()
}

func TestArchiveAtTheWrongDepthWritesNothing(t *testing.T) {
	const many = 1001 // more than one write takes
	for _, c := range []struct {
		name          string
		stored, input []string
	}{
		{"too high", numbered("f", many), numbered("site/f", many)},
		{"too high, beside many other files", numbered("f", 3), append(numbered("site/f", 3), numbered("src/g", many)...)},
		{"too high, with renamed files", numbered("js/f", many), numbered("dist/js/g", many)},
		{"a short prefix", append(numbered("blog/g", many), numbered("shop/f", many)...), numbered("f", many)},
		{"too low", numbered("site/f", many), numbered("f", many)},
	} {
		t.Run(c.name, func(t *testing.T) {
			agent := clitest.NewAgent()
			for _, name := range c.stored {
				agent.Set(&apiv1.Entry{Path: "/www/" + name, Version: "1"})
			}
			code, stderr := importInto(t, agent, tarOf(t, c.input), "-", "--delete")
			if code != cli.ExitPrecondition || len(agent.Paths()) != len(c.stored) {
				t.Errorf("exit code %d, and %d paths in place of %d: %s", code, len(agent.Paths()), len(c.stored), stderr)
			}
		})
	}
}

func TestTruncatedArchiveWritesNothing(t *testing.T) {
	agent := clitest.NewAgent()
	code, stderr := importInto(t, agent, io.LimitReader(tarOf(t, numbered("f", 2500)), 2400*512), "-")
	if code != cli.ExitUsage || len(agent.Paths()) > 0 {
		t.Errorf("exit code %d, and %d paths: %s", code, len(agent.Paths()), stderr)
	}
}

func TestDeleteNeedsAnInputWithAnEnd(t *testing.T) {
	const line = `{"op":"put","path":"/a","value":"1"}`
	for _, c := range []struct {
		input, flags string
		refused      bool
	}{
		{line, "", true},
		{line, "-y", true},
		{line, "--trust-pipe", false},
		{"a=1", "--format env", true},
		{"a: 1", "--format yaml", true},
		{`{"a": 1}`, "--format yaml", false},
		{"apiVersion: v1\nkind: ConfigMap\ndata:\n  a: x", "", true},
		{`{"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "x"}}`, "", false},
		{`[{"key": "a", "flags": 0, "value": "MQ=="}]`, "", false},
	} {
		name := filepath.Join(t.TempDir(), "input")
		if err := os.WriteFile(name, []byte(c.input), 0o644); err != nil {
			t.Fatal(err)
		}
		file, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = file.Close() })
		check := func(stdin io.Reader, source string, wantCode int, wantPaths string) {
			agent := clitest.NewAgent()
			agent.Set(&apiv1.Entry{Path: "/www/old", Version: "1"})
			code, stderr := importInto(t, agent, stdin, source, strings.Fields("--delete --mode 0644 "+c.flags)...)
			if got := strings.Join(agent.Paths(), " "); code != wantCode || got != wantPaths {
				t.Errorf("%s from %s (%T) with %q: exit code %d, and %s: %s", c.input, source, stdin, c.flags, code, got, stderr)
			}
		}
		check(file, "-", cli.ExitOK, "/www/a")
		check(strings.NewReader(""), name, cli.ExitOK, "/www/a")
		if c.refused {
			check(strings.NewReader(c.input), "-", cli.ExitPrecondition, "/www/old")
		} else {
			check(strings.NewReader(c.input), "-", cli.ExitOK, "/www/a")
		}
	}
}

func TestKeptPipeIsReadAgain(t *testing.T) {
	data := bytes.Repeat([]byte(rand.Text()), spillAt/10)
	for _, dir := range []string{t.TempDir(), "/nonexistent"} {
		t.Setenv("TMPDIR", dir)
		k := &keptPipe{from: iotest.DataErrReader(bytes.NewReader(data))}
		for _, size := range []int{10, spillAt + 1, len(data), len(data)} {
			got, err := io.ReadAll(io.LimitReader(k.reader(true), int64(size)))
			if err != nil || !bytes.Equal(got, data[:size]) {
				t.Errorf("%s: %d of %d bytes, or others: %v", dir, len(got), size, err)
			}
		}
		if (k.file == nil) != (dir == "/nonexistent") {
			t.Errorf("%s: the file is %v", dir, k.file)
		}
		onDisk, _ := io.ReadAll(io.NewSectionReader(k.file, 0, k.size))
		if names, _ := os.ReadDir(dir); len(names) > 0 || bytes.Contains(onDisk, data[:26]) {
			t.Errorf("%s has %v, or the plain text", dir, names)
		}
		k.close()
	}
}

func TestPipeWithoutRoomIsStillRead(t *testing.T) {
	testkit.Slow(t)
	t.Setenv("TMPDIR", "/nonexistent")
	const size = maxInMemory + 1<<20
	k := &keptPipe{from: io.LimitReader(repeated('a'), size)}
	if _, err := io.Copy(io.Discard, k.reader(true)); !errors.Is(err, importer.ErrNoRoom) {
		t.Errorf("reading ahead: %v", err)
	}
	if n, err := io.Copy(io.Discard, k.reader(false)); n != size || err != nil {
		t.Errorf("%d of %d bytes: %v", n, size, err)
	}
}
