package test

import (
	"encoding/json"
	"flag"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var plant = flag.Bool("plant", false, "plant every bug and require that its test finds it; minutes")

// TestPlantedFaultsAreFound inserts all bugs into copies of the sources, each behind a switch. With -plant it builds the tests of each
// package once from these, and runs the test of each bug twice: it has to pass as it is, and to fail with the bug.
func TestPlantedFaultsAreFound(t *testing.T) {
	sources := withBugs(t)
	if !*plant {
		return
	}
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -overlay="+overlay(t, sources)) // also for tests that build the program
	binaries, bin := map[string]string{}, t.TempDir()
	passes := map[string]bool{}
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			f := b.foundBy
			if binaries[f.dir] == "" {
				binaries[f.dir] = build(t, bin, f.dir)
			}
			if !passes[f.test] {
				if out, ok := by(f.dir, f.test).run(binaries[f.dir], "", "3m"); !ok {
					t.Fatalf("%s fails without a bug:\n%s", f.test, end(out))
				}
				passes[f.test] = true
			}
			limit := "90s"
			if f.flags != nil {
				limit = "0" // the seeds are the limit
			}
			out, ok := f.run(binaries[f.dir], b.name, limit)
			waits := strings.Contains(out, "panic: test timed out") // for what does not come any more: found, too
			if ok || !waits && !strings.Contains(out, "--- FAIL: "+f.test) {
				t.Errorf("%s does not find it:\n%s", f.test, end(out))
			}
			if found := foundInSeed.FindStringSubmatch(out); found != nil {
				t.Log(found[0])
				f.flags = append(slices.Clone(f.flags), "-seed", found[1], "-seeds", "1")
				if out, ok := f.run(binaries[f.dir], "", limit); !ok {
					t.Errorf("that seed fails without the bug, too:\n%s", end(out))
				}
			}
		})
	}
}

// foundInSeed matches the line in which the simulation says what it found.
var foundInSeed = regexp.MustCompile(`\{seed:(\d+).*`)

var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// withBugs returns the files that the bugs change, with all changes.
func withBugs(t *testing.T) map[string]string {
	product, sources := productSources(t), map[string]string{}
	for _, b := range bugs {
		for _, e := range b.edits {
			file, text, err := e.has.find(product)
			if err != nil {
				t.Errorf("%s: %v", b.name, err)
				continue
			}
			if sources[file] == "" {
				sources[file] = packageClause.ReplaceAllString(product[file], `$0; import bug "syncagent/internal/test/fault"`)
			}
			if n := strings.Count(sources[file], text); n != 1 {
				t.Errorf("%s: with the bugs before it, %s has this text %d times, want once: %s", b.name, file, n, text)
			}
			with := strings.NewReplacer("SAME", text, "BUG", "bug.Planted("+strconv.Quote(b.name)+")").Replace(e.with)
			sources[file] = strings.Replace(sources[file], text, with, 1)
			if _, err := parser.ParseFile(token.NewFileSet(), file, sources[file], 0); err != nil {
				t.Fatalf("%s: %v", b.name, err)
			}
		}
	}
	return sources
}

// overlay returns a file for the flag -overlay of go, with which it compiles these sources in place of those in the repository.
func overlay(t *testing.T, sources map[string]string) string {
	dir, replace := t.TempDir(), map[string]string{}
	for name, code := range sources {
		file, err := filepath.Abs(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		replace[file] = filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(replace[file], []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	list := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(list, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return list
}

func build(t *testing.T, bin, dir string) (binary string) {
	t.Helper()
	binary = filepath.Join(bin, strings.ReplaceAll(dir, "/", "-")+".test")
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-w", "-tags", "faults", "-o", binary, "../"+dir).CombinedOutput(); err != nil {
		t.Fatalf("build the tests of %s: %v\n%s", dir, err, out)
	}
	return binary
}

// run runs the test with a bug switched on, or none.
func (f finder) run(binary, bug, limit string) (out string, passed bool) {
	cmd := exec.Command(binary, append([]string{"-test.run", "^" + f.test + "$", "-test.v", "-test.timeout", limit}, f.flags...)...)
	cmd.Dir = filepath.Join("..", f.dir)
	cmd.Env = append(os.Environ(), "SYNCAGENT_FAULT="+bug)
	b, err := cmd.CombinedOutput()
	return string(b), err == nil && strings.Contains(string(b), "--- PASS: "+f.test)
}

func end(out string) string { return out[max(0, len(out)-4000):] }
