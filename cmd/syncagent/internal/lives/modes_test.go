package lives

import (
	"archive/tar"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// The judge of this test knows only how the kernel treats a user who neither owns a file nor is in its group.

var (
	someFileModes = []fs.FileMode{0o644, 0o644, 0o644, 0o664, 0o755, 0o775, 0o444, 0o640, 0o600, 0o400, 0o700, 0o750}
	someDirModes  = []fs.FileMode{0o755, 0o755, 0o755, 0o775, 0o711, 0o750, 0o744, 0o700}
	someNames     = []string{"a", "b", "x/a", "x/b", "x/y/a", "z/a"}
)

func othersMay(t *testing.T, file string, right fs.FileMode) bool {
	info, err := os.Stat(file)
	must(t, err)
	return info.Mode()&right != 0
}

func othersEnter(t *testing.T, dir string) bool { return othersMay(t, dir, 0o001) }

// othersRead reports whether other users can read a file, if they can reach the parent of top.
func othersRead(t *testing.T, top, name string) bool {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if !othersEnter(t, filepath.Join(top, dir)) {
			return false
		}
	}
	return othersEnter(t, top) && othersMay(t, filepath.Join(top, name), 0o004)
}

// modeTrial takes random trees from ann to bob. The content of each file occurs once.
type modeTrial struct {
	*deployers
	rand   *rand.Rand
	public map[string]bool // by content: other users could read it at its source
}

// tree makes a directory with random modes.
func (m *modeTrial) tree() string {
	top, err := os.MkdirTemp(m.dir, "tree")
	must(m.t, err)
	must(m.t, os.MkdirAll(filepath.Join(top, "x/y"), 0o700))
	must(m.t, os.Mkdir(filepath.Join(top, "z"), 0o700))
	for _, dir := range []string{".", "x", "x/y", "z"} {
		must(m.t, os.Chmod(filepath.Join(top, dir), someDirModes[m.rand.IntN(len(someDirModes))]))
	}
	for _, name := range someNames {
		file := filepath.Join(top, name)
		must(m.t, os.WriteFile(file, []byte(file), 0o600))
		must(m.t, os.Chmod(file, someFileModes[m.rand.IntN(len(someFileModes))]))
		m.public[file] = othersRead(m.t, top, name)
	}
	return top
}

// archive makes a tar file of a tree, with an entry for its top as tar writes one.
func (m *modeTrial) archive(top string) string {
	f, err := os.Create(top + ".tar")
	must(m.t, err)
	info, err := os.Stat(top)
	must(m.t, err)
	w := tar.NewWriter(f)
	must(m.t, w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "./", Mode: int64(info.Mode().Perm())}))
	must(m.t, w.AddFS(os.DirFS(top)))
	must(m.t, w.Close())
	must(m.t, f.Close())
	return f.Name()
}

// store writes a tree below a prefix, and reports whether that has succeeded.
func (m *modeTrial) store(way, top, prefix string) bool {
	var r result
	switch way {
	case "import":
		r = m.ann.try("import", top, prefix)
	case "tar":
		r = m.ann.try("import", m.archive(top), prefix)
	case "mirror":
		r = m.ann.run("mirror", prefix, top, "--mode", "push", "--once", "--state-dir", top+".state")
	case "put":
		for _, name := range someNames {
			file := filepath.Join(top, name)
			m.public[file] = othersMay(m.t, file, 0o004) // the source is the file, and its parents do not count
			r = m.ann.run("put", prefix+"/"+name, "@"+file)
		}
	}
	if r.code != cli.ExitOK && (r.code != cli.ExitPrecondition || !strings.Contains(r.stderr, "nothing was changed")) {
		m.t.Fatal(r)
	}
	return r.code == cli.ExitOK
}

// deliver mirrors and renders a prefix on bob, and fails if a private content is public there. It returns the public names.
func (m *modeTrial) deliver(prefix string) (public map[string]bool) {
	m.agree(m.hosts...)
	out, err := os.MkdirTemp(m.dir, "out")
	must(m.t, err)
	m.bob.run("mirror", prefix, out+"/files", "--once", "--state-dir", out+"/state")
	rendered := someNames[m.rand.IntN(len(someNames))]
	template := m.publicFile("template", fmt.Sprintf(`{{ key "%s/%s" }}`, prefix, rendered))
	m.bob.run("render", template, out+"/files/text", "--state-dir", out+"/state")

	public = map[string]bool{}
	for _, name := range append([]string{"text"}, someNames...) {
		content, err := os.ReadFile(filepath.Join(out, "files", name))
		must(m.t, err)
		public[name] = othersRead(m.t, out+"/files", name)
		if public[name] && !m.public[string(content)] {
			m.t.Errorf("other users of bob can read %s/%s, which comes from the private file %s", prefix, name, content)
		}
	}
	if public["text"] != public[rendered] {
		m.t.Errorf("%s/%s is public: %t; its rendered text: %t", prefix, rendered, public[rendered], public["text"])
	}
	delete(public, "text")
	return public
}

func TestNoFileIsMoreOpenThanItsSource(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	withDeployers(t, "", func(d *deployers) {
		m := &modeTrial{deployers: d, rand: rand.New(rand.NewPCG(seed, 0)), public: map[string]bool{}}
		for n := range 24 {
			way, prefix := []string{"import", "tar", "mirror", "put"}[n%4], fmt.Sprint("/trial", n)
			top := m.tree()
			for !m.store(way, top, prefix) {
				if othersEnter(m.t, top) {
					m.t.Fatalf("the %s of %s is refused, although its top directory is open", way, top)
				}
				top = m.tree()
			}
			public := m.deliver(prefix)
			for name, is := range public {
				if source := filepath.Join(top, name); m.public[source] && !is {
					m.t.Errorf("the %s of the public file %s is private on bob", way, source)
				}
			}

			// An export is private, and its import gives every user the same access again.
			m.bob.run("export", prefix, top+".export")
			if othersEnter(m.t, top+".export") {
				m.t.Errorf("other users can enter the export of %s", prefix)
			}
			m.bob.run("import", top+".export", prefix)
			m.bob.run("import", top+".export", prefix+"-copy")
			m.keepsPublic(public, m.deliver(prefix+"-copy"), "the copy of "+prefix)

			// Another tree replaces the values. A private top directory says nothing about existing paths.
			next := m.tree()
			if othersEnter(m.t, next) && m.store("import", next, prefix) {
				m.keepsPublic(public, m.deliver(prefix), "the second import to "+prefix)
			}
		}
	})
}

func (m *modeTrial) keepsPublic(before, after map[string]bool, what string) {
	for name, was := range before {
		if was && !after[name] {
			m.t.Errorf("%s has made %s private", what, name)
		}
	}
}
