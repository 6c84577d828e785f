package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

// mirror adds a mirror to the configuration of a host that does not run. It gives the directory.
func mirror(h *process.Host, prefix, triggers string) string {
	h.T.Helper()
	dir := filepath.Join(h.Dir, "files")
	text := fmt.Sprintf("mirrors:\n  - prefix: %s\n    dir: %s\n", prefix, dir)
	if triggers != "" {
		text += fmt.Sprintf("    triggers_dir: %s\n", triggers)
	}
	h.Configure(text)
	return dir
}

// trigger makes a directory with one trigger for prefix, whose output goes to the log that triggered reads.
func trigger(h *process.Host, prefix, command string) (dir string) {
	h.T.Helper()
	dir = filepath.Join(h.Dir, "triggers")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		h.T.Fatal(err)
	}
	spec, err := json.Marshal(map[string]string{"path": prefix, "command": "{ " + command + "; } >>" + triggerLog(h)})
	if err != nil {
		h.T.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "tell"), spec, 0o600); err != nil {
		h.T.Fatal(err)
	}
	return dir
}

func triggerLog(h *process.Host) string { return filepath.Join(h.Dir, "triggered") }

// triggered returns what the trigger has written.
func triggered(h *process.Host) []string {
	b, err := os.ReadFile(triggerLog(h))
	if err != nil && !os.IsNotExist(err) {
		h.T.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
}

// tellFiles is a command that prints how many files there are, and the distinct contents of all of them.
const tellFiles = `cd "$SYNCAGENT_DIR"; echo $(ls | wc -l) files: $(cat * | sort -u)`

// told is what tellFiles says of a whole batch.
func told(n int) string { return fmt.Sprintf("%d files: generation %d", batchPaths, n) }

// fileGeneration is generation for tellFiles.
func fileGeneration(dir string, n int) map[string]string {
	values := generation(dir, n)
	for path := range values {
		values[path] += "\n"
	}
	return values
}

// lastTold waits until the last thing that the trigger told is a generation.
func lastTold(t *testing.T, h *process.Host, n int) {
	t.Helper()
	process.Eventually(t, func() error {
		lines := triggered(h)
		if last := lines[len(lines)-1]; last != told(n) {
			return fmt.Errorf("%s: the trigger told %q, want %q", h.Name, last, told(n))
		}
		return nil
	})
}

// A mirror of the configuration and one of the command line: all files of a batch are there when the trigger runs, and it
// runs once.
func TestG9_TriggerRunsOnceWhenAllFilesAreInPlace(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b", "c")
	a, b, c := f.Hosts[0], f.Hosts[1], f.Hosts[2]
	mirror(b, "/app", trigger(b, "/app", tellFiles))
	f.StartWith(process.Everything)
	c.Background("mirror", "/app", filepath.Join(c.Dir, "files"), "--triggers-dir", trigger(c, "/app", tellFiles))
	const batches = 10
	for n := range batches {
		a.MustBatch(fileGeneration("/app", n))
		lastTold(t, b, n)
		lastTold(t, c, n)
	}
	for _, h := range []*process.Host{b, c} {
		for n, line := range triggered(h) {
			if line != told(n) {
				t.Errorf("%s: run %d of the trigger told %q, want %q", h.Name, n, line, told(n))
			}
		}
	}
	paths := slices.Collect(maps.Keys(generation("/app", 0)))
	a.MustBatch(map[string]string{"/app/stays": "here"}) // the removal of the last file would be held
	for some := range slices.Chunk(paths, 20) {          // and more at once
		gone := map[string]string{}
		for _, path := range some {
			gone[path] = ""
		}
		a.MustBatch(gone)
		process.Eventually(t, func() error {
			for _, h := range []*process.Host{b, c} {
				for _, path := range some {
					if _, err := os.Stat(filepath.Join(h.Dir, "files", filepath.Base(path))); !os.IsNotExist(err) {
						return fmt.Errorf("%s keeps the file of %s: %w", h.Name, path, err)
					}
				}
			}
			return nil
		})
	}
}

func TestG8_G9_MirrorAndTriggerSurviveKills(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	dir := mirror(b, "/app", trigger(b, "/app", tellFiles))
	f.StartWith(process.Everything)
	n := 0
	for range 6 {
		// The kill meets the agent while it takes the batch, writes files, or runs the trigger.
		for range 1 + n%3 {
			n++
			a.MustBatch(fileGeneration("/app", n))
		}
		b.Kill()
		b.Start()
		lastTold(t, b, n)
	}
	for path, want := range fileGeneration("/app", n) {
		got, err := os.ReadFile(filepath.Join(dir, filepath.Base(path)))
		if err != nil || string(got) != want {
			t.Errorf("%s is %q, %v; want %q", path, got, err, want)
		}
	}
	process.Eventually(t, func() error { // the trigger may have run before the last kill, and the mirror may still be starting
		strays, err := filepath.Glob(filepath.Join(dir, ".syncagent*tmp*"))
		if len(strays) > 0 {
			return fmt.Errorf("kills left %v", strays)
		}
		return err
	})
}

// A reader never meets half a file, or one with another mode than the entry's.
func TestG8_FilesAreWholeAndHaveTheirMode(t *testing.T) {
	t.Parallel()
	f := process.NewFleet(t, "a", "b")
	a, b := f.Hosts[0], f.Hosts[1]
	file := filepath.Join(mirror(b, "/app", ""), "secret")
	f.StartWith(process.Everything)
	const size, versions = 200_000, 40
	value := func(n int) []byte { return bytes.Repeat([]byte{byte('A' + n%26)}, size+n) }
	mode := uint32(0o600)
	written := make(chan error, 1)
	go func() {
		for n := range versions {
			_, err := a.Client.KV.Put(context.Background(),
				connect.NewRequest(&apiv1.PutRequest{Path: "/app/secret", Value: value(n), Mode: &mode}))
			if err != nil {
				written <- err
				return
			}
		}
		written <- nil
	}()
	reads := map[int]int{}
	process.Eventually(t, func() error {
		got, perm, err := readOpen(file)
		if err != nil {
			return err // not there yet
		}
		n := len(got) - size
		if n < 0 || n >= versions || !bytes.Equal(got, value(n)) || perm != 0o600 {
			t.Errorf("the file has %d bytes and mode %o: no version", len(got), perm)
			return nil
		}
		reads[n]++
		if n < versions-1 {
			return fmt.Errorf("the file is at version %d", n)
		}
		return nil
	})
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	t.Logf("reads by version: %v", reads)
}

// readOpen reads content and permissions of one and the same file.
func readOpen(name string) ([]byte, os.FileMode, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	b, err := io.ReadAll(file)
	return b, info.Mode().Perm(), err
}
