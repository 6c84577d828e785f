package convert

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"syncagent/internal/filter"
	"syncagent/internal/sys/git"
)

// placesOf returns the places of an input, each with one word for its reason.
func placesOf(t *testing.T, read func(func(*Value) error) error) string {
	t.Helper()
	words := map[error]string{ErrEmptyDir: "empty", ErrSparse: "sparse", ErrIgnored: "ignored", ErrSubmodule: "submodule", ErrAbsentSubmodule: "absent"}
	var places []string
	err := read(func(v *Value) error {
		if v.IsPlace() {
			places = append(places, words[v.LeftOut]+":"+v.Name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(places)
	return strings.Join(places, " ")
}

func TestDirectoryAndArchiveHaveTheSameEmptyDirectories(t *testing.T) {
	files := fstest.MapFS{
		"empty": {Mode: os.ModeDir}, "above/empty": {Mode: os.ModeDir}, "cloned/.git": {}, "mac/.DS_Store": {}, "spool/a.part": {}, "full/a": {},
	}
	top := t.TempDir()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	dir, err := OpenDir(top, false)
	if err := errors.Join(err, os.CopyFS(top, files), w.AddFS(files), w.Close()); err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	const want = "empty:above/empty empty:cloned empty:empty empty:mac"
	if got := placesOf(t, dir.Read); got != want {
		t.Errorf("the directory has %s", got)
	}
	if got := placesOf(t, func(fn func(*Value) error) error { return Read(&archive, "tar", fn) }); got != want {
		t.Errorf("the archive has %s", got)
	}
}

func TestWhereACheckoutDiffersFromItsCommit(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil || testing.Short() {
		t.Skip("slow, and needs git")
	}
	t.Setenv("GIT_CONFIG_GLOBAL", "/dev/null")
	run := func(dir, script string) {
		sh := exec.CommandContext(t.Context(), "sh", "-ec", `
			git() { command git -c user.name=a -c user.email=a@example.com -c protocol.file.allow=always "$@"; }
			add() { for name; do mkdir -p $(dirname $name); echo >$name; done; }
			save() { git add -A; git commit -qm change; }
			`+script)
		sh.Dir = dir
		if out, err := sh.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	base := t.TempDir()
	run(base, `git init -q; add conf/a.conf conf/sites/shop/b.conf conf/notes/c.md common/d.conf
		printf '%s\n' .env local.conf dist/ '*.gen' '*~' >.gitignore; save`)
	const sparse = "git sparse-checkout set --sparse-index conf/notes common"
	for _, c := range []struct{ script, dir, include, exclude, want string }{
		{script: "add conf/new conf/a.conf~ .env; rm conf/a.conf"},
		{script: "add conf/.env conf/sites/local.conf", want: "ignored:.env ignored:sites/local.conf"},
		{script: "add conf/.env; git add -f conf/.env"},
		{script: "add conf/.env", exclude: ".env"},
		{script: "add conf/.env", include: "** /.env"},
		{script: "add conf/.env conf/sites/.env; git add -f conf/.env", include: ".env"},
		{script: "add conf/.env conf/local.conf", include: "*.conf", want: "ignored:local.conf"},
		{script: "add conf/sites/.env", include: "/sites", want: "ignored:sites/.env"},
		{script: "add conf/a.gen", include: "*.conf *.gen"},

		// Build output.
		{script: "add dist/a dist/.env", dir: "dist"},
		{script: "add out/.gitkeep; save; add out/a.gen", dir: "out"},
		{script: "add conf/dist/a conf/dist/js/b", want: "ignored:dist"},
		{script: "add conf/dist/a conf/dist/js/b", include: "** /dist"},
		{script: "add conf/dist/a conf/dist/js/b", include: "** /dist/js", want: "ignored:dist/a"},
		{script: "add conf/dist/a", include: "*.conf"},
		{script: "add conf/dist/a; cd conf/dist; git init -q; save", want: "ignored:dist"},

		// Links, submodules and worktrees.
		{script: "ln -s ../common conf/common; save; add common/.env", want: "ignored:common/.env"},
		{script: "add dist/a; ln -s ../dist conf/built; ln -s ../dist/a conf/a; save"},
		{script: "ln -s ../common/d.conf conf/.env; ln -s ../common conf/x.gen", want: "ignored:.env ignored:x.gen"},
		{script: "git submodule -q add " + base + " conf/sub; save; add conf/sub/.env", want: "ignored:sub/.env"},
		{script: "git worktree add -q tree; add tree/conf/.env", dir: "tree/conf", want: "ignored:.env"},

		// Sparse checkouts.
		{script: sparse, want: "sparse:sites"},
		{script: sparse, exclude: "/sites"},
		{script: sparse, include: "*.md"},
		{script: sparse, dir: "common"},
		{script: "git sparse-checkout set --no-cone '/*' '!a.conf'", want: "sparse:a.conf"},
		{script: "ln -s ../conf common/all; save;" + sparse, dir: "common", want: "sparse:all/sites"},
		{script: "git update-index --skip-worktree conf/a.conf"},

		// Empty directories.
		{script: "git mv conf/notes/c.md conf/; mkdir -p conf/notes"},
		{script: "rm conf/notes/c.md", want: "empty:notes"},
		{script: "mkdir conf/dist", include: "** /dist", want: "empty:dist"},
	} {
		top := t.TempDir()
		run(top, "cp -a "+base+"/. .; git update-index -q --refresh;"+c.script)
		if c.dir == "" {
			c.dir = "conf"
		}
		dir, _ := OpenDir(top+"/"+c.dir, true)
		within, err := filter.New(strings.Fields(c.include), strings.Fields(c.exclude))
		if err != nil {
			t.Fatal(err)
		}
		if got := placesOf(t, dir.AsCommit(&git.Checkouts{}).Within(within).Read); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
