package lives

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// repository is a real one of git. Each commit gets a clone while it is the tip, which is never updated.
type repository struct {
	t    *testing.T
	book *logbook
	dir  string
}

func newRepository(t *testing.T, book *logbook) *repository {
	r := &repository{t: t, book: book, dir: t.TempDir()}
	must(t, os.Mkdir(r.origin(), 0o755))
	r.git(0, "init", "--initial-branch=main", "--template=")
	return r
}

func (r *repository) origin() string { return filepath.Join(r.dir, "origin") }

// appRoot is where the services file puts the files of the application.
func (r *repository) appRoot() string { return filepath.Join(r.dir, "app") }

func (r *repository) checkout(c *commit) string {
	return filepath.Join(r.dir, fmt.Sprint("checkout", c.number))
}

func (r *repository) git(date int, args ...string) {
	cmd := exec.Command("git", args...)
	cmd.Dir = r.origin()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1"}
	for _, who := range []string{"GIT_AUTHOR", "GIT_COMMITTER"} {
		cmd.Env = append(cmd.Env, who+"_NAME=ann", who+"_EMAIL=ann@example.com", fmt.Sprintf("%s_DATE=@%d +0000", who, date))
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("git %q: %v\n%s", args, err, out)
	}
}

// commit makes a commit and its checkout.
func (r *repository) commit(c *commit) {
	r.book.note("%v: %s (depth of its checkout: %d)", c, c.subject, c.depth)
	for dir := range c.prefixes() {
		must(r.t, os.RemoveAll(filepath.Join(r.origin(), dir)))
	}
	files := c.sources()
	files["deploy.yaml"] = c.deployFile()
	files["services.yaml"] = c.servicesFile(r.appRoot())
	for name, text := range files {
		file := filepath.Join(r.origin(), name)
		must(r.t, os.MkdirAll(filepath.Dir(file), 0o755))
		must(r.t, os.WriteFile(file, []byte(text), 0o644))
	}
	if c.squashes > 0 {
		r.git(c.date, "reset", "--soft", fmt.Sprint("HEAD~", c.squashes))
	}
	r.git(c.date, "add", "--all")
	r.git(c.date, "commit", "--allow-empty", "--message", c.subject)
	clone := []string{"clone", "--template=", "file://" + r.origin(), r.checkout(c)}
	if c.depth > 0 {
		clone = append(clone, fmt.Sprint("--depth=", c.depth))
	}
	r.git(c.date, clone...)
}
