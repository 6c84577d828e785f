package mirror

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// stranger is a user and group that the tests give files to.
const stranger = 61234

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// linkOfStranger replaces a directory by a link that another user owns.
func linkOfStranger(t *testing.T, dir, target string) {
	t.Helper()
	must(t, os.Rename(dir, dir+".old"), os.Symlink(target, dir), os.Lchown(dir, stranger, stranger))
}

func TestG8_LinkOfAnotherUserAboveTheRootHalts(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, mode := range []Mode{ModePull, ModePush, ModeBoth} {
		for _, name := range []string{"conf", "missing"} {
			b := pushBench(t, mode)
			top := filepath.Dir(b.dir)
			victim, above := filepath.Join(top, "etc"), filepath.Join(top, "app")
			must(t, os.MkdirAll(victim+"/conf", 0o755), os.WriteFile(victim+"/conf/a", []byte("of root"), 0o600))
			b.dir = filepath.Join(above, name)
			b.opt.Dir = b.dir
			b.write("a", "1")
			b.src.write(put("/p/a", "1"), put("/p/b", "1"))
			b.push()
			linkOfStranger(t, above, victim)
			err := b.twoWay().Once(t.Context())
			if !errors.Is(err, ErrHalted) || !strings.Contains(err.Error(), above+" is a link") {
				t.Errorf("%s, %s: %v", mode, name, err)
			}
			if got, _ := readTree(victim); !maps.Equal(got, map[string]string{"conf/a": "of root"}) {
				t.Errorf("%s, %s: behind the link: %s", mode, name, show(got))
			}
			b.expectSource(map[string]string{"a": "1", "b": "1"})
			j := openTestJournal(t, b.mirror().journalPath)
			if j.FileCount() == 0 {
				t.Errorf("%s, %s: the mirror forgot its files", mode, name)
			}
			must(t, j.Close())
		}
	}
}

func TestG8_LinkOfAUserToTheirOwnDirectoryIsFollowed(t *testing.T) {
	t.Parallel()
	needRoot(t)
	b := newBench(t)
	top := filepath.Dir(b.dir)
	must(t, os.Mkdir(top+"/current", 0o755), os.Mkdir(top+"/release", 0o755), os.Chown(top+"/release", stranger, stranger))
	linkOfStranger(t, top+"/current", "release")
	b.dir = top + "/current/conf"
	b.opt.Dir = b.dir
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	b.expect(map[string]string{"a": "1"})
}

func TestG8_StateThatAnotherUserControlsIsRefused(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for name, expose := range map[string]func(state, victim string){
		"a link above it": func(state, victim string) { linkOfStranger(t, filepath.Dir(state), victim) },
		"a link to it":    func(state, victim string) { linkOfStranger(t, state, victim) },
		"another owner":   func(state, _ string) { must(t, os.Chown(state, stranger, stranger)) },
		"open to a group": func(state, _ string) { must(t, os.Chown(state, 0, stranger), os.Chmod(state, 0o770)) },
		"open to all":     func(state, _ string) { must(t, os.Chmod(state, 0o777)) },
	} {
		b, victim := newBench(t), t.TempDir()
		b.opt.StateDir = filepath.Join(b.state, "mirrors")
		must(t, os.MkdirAll(b.opt.StateDir, 0o700))
		expose(b.opt.StateDir, victim)
		b.src.write(put("/p/a", "1"))
		_, _, previewErr := b.mirror().Preview(t.Context())
		if err := b.once(); err == nil || previewErr == nil || DropReplaced(b.opt.StateDir) == nil {
			t.Errorf("%s: accepted: %v, %v", name, err, previewErr)
		}
		if left, _ := os.ReadDir(victim); len(left) > 0 {
			t.Errorf("%s: behind the link: %v", name, left)
		}
	}
}

func TestStateThatRootMadeWithUmask002IsTaken(t *testing.T) {
	t.Parallel()
	needRoot(t)
	b := newBench(t)
	must(t, os.Mkdir(b.state, 0o700), os.Chown(b.state, 0, 0), os.Chmod(b.state, 0o775))
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
}
