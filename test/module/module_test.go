// Package module tests this module as a dependency of other programs: those in the documents.
package module

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestDocumentPrograms holds that programs in the documents compile.
func TestDocumentPrograms(t *testing.T) {
	found := 0
	for _, file := range documents(t) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("(?s)```go\n(package main\n.*?)```").FindAllStringSubmatch(string(text), -1) {
			found++
			program := filepath.Join(t.TempDir(), "main.go")
			if err := os.WriteFile(program, []byte(m[1]), 0o600); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command("go", "vet", program).CombinedOutput(); err != nil {
				t.Errorf("%s: %s", file, out)
			}
		}
	}
	if found == 0 {
		t.Error("no program")
	}
}

// documents returns the files that users and newcomers read.
func documents(t *testing.T) (files []string) {
	t.Helper()
	for _, pattern := range []string{"../../*.md", "../../docs/*.md"} {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, matches...)
	}
	return files
}

// TestDocumentModule holds that a program depends on this module as docs/api.md says: by the lines for its go.mod, from a git
// repository. Other modules come from the cache of this machine. That the program compiles is held by TestDocumentPrograms.
func TestDocumentModule(t *testing.T) {
	text, err := os.ReadFile("../../docs/api.md")
	if err != nil {
		t.Fatal(err)
	}
	program := regexp.MustCompile("(?s)```go\n(package main\n.*?)```").FindStringSubmatch(string(text))
	lines := regexp.MustCompile("(?s)```\n(require syncagent .*?)```").FindStringSubmatch(string(text))
	if program == nil || lines == nil {
		t.Fatal("docs/api.md has no program, or no lines for go.mod")
	}
	dir := t.TempDir()
	commit := commitTree(t, filepath.Join(dir, "team/syncagent.git"))
	user := filepath.Join(dir, "user")
	for name, content := range map[string]string{
		"main.go": program[1],
		"go.mod":  "module example.com/user\n\ngo 1.27.5\n\n" + strings.ReplaceAll(lines[1], "COMMIT", commit),
	} {
		if err := os.MkdirAll(user, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(user, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cache := strings.TrimSpace(run(t, ".", nil, "go", "env", "GOMODCACHE"))
	env := []string{
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + dir + "/.insteadOf", "GIT_CONFIG_VALUE_0=https://git.example.com/",
		"GOMODCACHE=" + filepath.Join(dir, "cache"), "GOPROXY=file://" + cache + "/cache/download", "GOPRIVATE=git.example.com",
		"GOSUMDB=off", "GOFLAGS=-modcacherw -trimpath", "GOWORK=off",
	}
	// `go mod tidy` would also want what only tests of other modules need, which a fresh machine does not have.
	if deps := run(t, user, env, "go", "list", "-mod=mod", "-deps", "."); !strings.Contains(deps, "\nsyncagent/agent/client\n") {
		t.Errorf("the program does not use this module, but\n%s", deps)
	}
}

// commitTree makes a repository with the files of this tree as its only commit.
func commitTree(t *testing.T, repository string) (commit string) {
	t.Helper()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	git := func(args ...string) string {
		words := []string{"git", "--git-dir=" + repository, "--work-tree=.", "-c", "user.name=test", "-c", "user.email=test@example.com"}
		return run(t, "../..", nil, append(words, args...)...)
	}
	run(t, "../..", nil, "git", "init", "--quiet", "--bare", repository)
	git("add", "--all", ".")
	git("commit", "--quiet", "--no-gpg-sign", "--message", "all")
	return strings.TrimSpace(git("rev-parse", "HEAD"))
}

// run returns what a command prints, which has to succeed.
func run(t *testing.T, dir string, env []string, words ...string) string {
	t.Helper()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
