package git

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/go-git/go-git/v6/plumbing/format/config"
)

// Git 2.56 has written the tables in testdata, with reftable.blockSize=256. The second one deletes the branch b3.
func TestReftables(t *testing.T) {
	t.Parallel()
	const commit = "187d96471dbd32bdde07399815151f91741973a5"
	in := &Checkout{format: config.SHA1}
	for name, want := range map[string]string{
		"HEAD": "ref: refs/heads/main", "refs/heads/b1": commit, "refs/heads/main": commit, "refs/heads/b3": "", "refs/heads/none": "",
		"refs/tags/v1": "a7f89c0fca127d32ad82f198b1da05eca05ac369",
	} {
		if got, err := in.readReftables("testdata", name); got != want || err != nil {
			t.Errorf("%s is %q, want %q: %v", name, got, want, err)
		}
	}
}

func TestDamagedReftableDoesNotPanic(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/reftable/*.ref")
	table, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	for at := range table {
		searchTable(table[:at], "none", 20)
		table[at] ^= 0xff
		searchTable(table, "none", 20)
		table[at] ^= 0xff
	}
}

func TestHeadInReftables(t *testing.T) {
	slow(t)
	t.Parallel()
	dir := t.TempDir()
	if exec.CommandContext(t.Context(), "git", "init", "--ref-format=reftable", dir+"/probe").Run() != nil {
		t.Skip("needs git 2.45")
	}
	shell(t, dir, `
		make short --ref-format=reftable; save short; git -C short worktree add -q ../tree; save tree other
		git -C short worktree add -q --detach ../detached; save detached third
		make long --ref-format=reftable --object-format=sha256; save long; save long second`)
	for _, name := range []string{"short", "tree", "detached", "long"} {
		in, _ := new(Checkouts).Find(dir + "/" + name)
		if head, err := in.Head(); err != nil || head.ID != ID(shell(t, dir+"/"+name, "git rev-parse HEAD")) {
			t.Errorf("HEAD of %s is %+v: %v", name, head, err)
		}
	}
}
