package git

import (
	"os/exec"
	"path/filepath"
	"testing"
)

func TestStatus(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	const script = `
		make() { name=$1; shift; git init -q "$@" $name; mkdir $name/d; echo >$name/d/page; echo >$name/run; chmod +x $name/run; }
		save() { git -C $1 add .; git -C $1 commit -qm first; echo >$1/secret; }
		make repo; save repo
		make many; git -C many config feature.manyFiles true; save many
		make split; git -C split config core.splitIndex true; save split
		make long --object-format=sha256; save long
		make empty
		git -C repo worktree add -q ../tree
		git -C repo -c protocol.file.allow=always submodule -q add ../many sub
		chmod -x repo/run; chmod +x repo/d/page
		ln -s repo/d link; echo >outside; ln -s ../outside repo/out; git -C repo add out
		mkdir -p pipe/.git; mkfifo pipe/.git/index; echo >pipe/secret`
	dir := t.TempDir()
	sh := exec.CommandContext(t.Context(), "sh", "-ec", script)
	sh.Dir = dir
	sh.Env = append(sh.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.com",
		"GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.com")
	if out, err := sh.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var checkouts Checkouts
	for name, want := range map[string]Status{
		"repo/d/page": Plain, "repo/run": Executable, "repo/secret": Untracked, "repo/missing": Untracked, "outside": Untracked,
		"link/page": Plain, "repo/out": Untracked,
		"tree/run": Executable, "repo/sub/run": Executable, "repo/sub/d/page": Plain,
		"many/run": Executable, "many/secret": Untracked,
		"empty/run":    Untracked,
		"split/secret": Unknown, "long/d/page": Unknown, "pipe/secret": Unknown,
	} {
		if got := checkouts.Status(filepath.Join(dir, name)); got != want {
			t.Errorf("%s has the status %d, want %d", name, got, want)
		}
	}
}
