package git

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// helpers are the shell functions of all scripts. make starts a repository, and save commits all of its files.
const helpers = `
	make() { name=$1; shift; git init -q -b main "$@" $name; mkdir $name/d; echo page >$name/d/page; echo run >$name/run; chmod +x $name/run; }
	save() { git -C $1 add -A; git -C $1 commit -q --allow-empty -m "${2:-first}"; }
	git() { command git -c protocol.file.allow=always "$@"; }
`

// shell runs a script in a directory, and returns its output.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	sh := exec.CommandContext(t.Context(), "sh", "-ec", helpers+script)
	sh.Dir = dir
	sh.Env = append(sh.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com",
		"GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com")
	var stderr strings.Builder
	sh.Stderr = &stderr
	out, err := sh.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// slow skips a test that runs git many times.
func slow(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
}

func TestStatus(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shell(t, dir, `
		make repo; save repo
		make many; git -C many config feature.manyFiles true; save many
		make split; git -C split config core.splitIndex true; save split
		make long --object-format=sha256; save long
		make empty
		for name in repo many split long; do echo >$name/secret; done
		git -C repo worktree add -q ../tree
		git -C repo submodule -q add ../many sub
		git clone -q repo sparse; git -C sparse sparse-checkout set --sparse-index other
		chmod -x repo/run; chmod +x repo/d/page
		ln -s repo/d link; echo >outside; ln -s ../outside repo/out; git -C repo add out
		mkdir -p pipe/.git; mkfifo pipe/.git/index pipe/.git/HEAD pipe/.git/config; echo >pipe/secret
		cp -r tree copy; echo 'gitdir: /gone' >copy/.git`)
	var checkouts Checkouts
	for name, want := range map[string]Status{
		"repo/d/page": Plain, "repo/run": Executable, "repo/secret": Untracked, "repo/missing": Untracked, "outside": Untracked,
		"link/page": Plain, "repo/out": Untracked,
		"tree/run": Executable, "repo/sub/run": Executable, "repo/sub/d/page": Plain,
		"many/run": Executable, "many/secret": Untracked,
		"split/run": Executable, "split/secret": Untracked,
		"long/d/page": Plain, "long/secret": Untracked,
		"sparse/run": Executable,
		"empty/run":  Untracked, "copy/run": Untracked, "pipe/secret": Unknown,
	} {
		if got := checkouts.Status(filepath.Join(dir, name)); got != want {
			t.Errorf("%s has the status %d, want %d", name, got, want)
		}
	}
}
